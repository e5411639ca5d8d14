/** Handlers for etcd's Cluster service: listing and changing members. */

import { create } from '@bufbuild/protobuf';
import { clusterHeader } from '../../etcd/convert/responses.ts';
import { isForced } from '../../etcd/forced-removal.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { ClusterMember } from '../../kv/api.ts';
import { optionsOf, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';

export function clusterHandlers(host: ServiceHost): Handlers<typeof pb.Cluster> {
  const { kv } = host;
  const header = () => clusterHeader(kv.header());
  return {
    async memberAdd({ peerURLs: peerUrls, isLearner }, call) {
      const options = await optionsOf(host, call);
      const { member, members } = await kv.memberAdd({ peerUrls, isLearner }, options);
      return create(pb.MemberAddResponseSchema, {
        header: header(),
        member: memberOf(member),
        members: members.map(memberOf),
      });
    },

    async memberRemove(request, call) {
      const { caller, signal } = await optionsOf(host, call);
      const options = { caller, signal, force: isForced(request) };
      const members = await kv.memberRemove(request.ID, options);
      return create(pb.MemberRemoveResponseSchema, {
        header: header(),
        members: members.map(memberOf),
      });
    },

    async memberUpdate({ ID: id, peerURLs: peerUrls }, call) {
      const members = await kv.memberUpdate({ id, peerUrls }, await optionsOf(host, call));
      return create(pb.MemberUpdateResponseSchema, {
        header: header(),
        members: members.map(memberOf),
      });
    },

    async memberList({ linearizable }, call) {
      const { caller, signal } = await optionsOf(host, call);
      const members = await kv.memberList({ caller, signal, linearizable });
      return create(pb.MemberListResponseSchema, {
        header: header(),
        members: members.map(memberOf),
      });
    },

    async memberPromote({ ID }, call) {
      const members = await kv.memberPromote(ID, await optionsOf(host, call));
      return create(pb.MemberPromoteResponseSchema, {
        header: header(),
        members: members.map(memberOf),
      });
    },
  };
}

function memberOf({ id, name, peerUrls, clientUrls, isLearner }: ClusterMember): pb.Member {
  return create(pb.MemberSchema, {
    ID: id,
    name,
    peerURLs: [...peerUrls],
    clientURLs: [...clientUrls],
    isLearner,
  });
}
