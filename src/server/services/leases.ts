/** Handlers for etcd's Lease service, whose keys expire unless the lease is renewed. */
import { create } from '@bufbuild/protobuf';
import { exact } from '../../etcd/convert/requests.ts';
import { headerOf } from '../../etcd/convert/responses.ts';
import { statusOfError } from '../../etcd/errors.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { StreamHandler } from '../../grpc/server-call.ts';
import { optionsOf, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';

/** The maximum pending keep-alives per stream. Beyond it, the stream is paused. */
const keepAlivesMax = 1_000;

export function leaseHandlers(host: ServiceHost): Handlers<typeof pb.Lease> {
  const { kv } = host;
  return {
    async leaseGrant({ ID: id, TTL: ttl }, call) {
      const options = await optionsOf(host, call);
      const granted = await kv.leaseGrant({ id, ttlSeconds: exact(ttl) }, options);
      const { id: ID, ttlSeconds } = granted;
      const header = headerOf(kv.header());
      return create(pb.LeaseGrantResponseSchema, { header, ID, TTL: BigInt(ttlSeconds) });
    },

    async leaseRevoke({ ID: id }, call) {
      const { revision } = await kv.leaseRevoke(id, await optionsOf(host, call));
      return create(pb.LeaseRevokeResponseSchema, { header: headerOf(kv.header(), revision) });
    },

    leaseKeepAlive(call): StreamHandler<pb.LeaseKeepAliveRequest> {
      // Responses are sent in request order, each as soon as it is ready.
      let last = Promise.resolve();
      let waiting = 0;
      let ended = false;
      return {
        received({ ID: id }) {
          if (++waiting >= keepAlivesMax) call.pause();
          // Read the header before renewing, so the lease is known to be alive at that revision.
          const header = headerOf(kv.header());
          const answer = (async () => kv.leaseKeepAlive(id, await optionsOf(host, call)))();
          // Avoid an unhandled rejection: the error is handled later, in request order.
          answer.catch(() => {});
          last = last.then(async () => {
            try {
              const { ttlSeconds } = await answer;
              const TTL = BigInt(ttlSeconds);
              call.send(create(pb.LeaseKeepAliveResponseSchema, { header, ID: id, TTL }));
              if (waiting-- === keepAlivesMax) call.resume();
              if (ended && waiting === 0) call.finish();
            } catch (error) {
              call.finish(statusOfError(error));
            }
          });
        },
        ended() {
          ended = true;
          if (waiting === 0) call.finish();
        },
      };
    },

    async leaseTimeToLive({ ID: id, keys }, call) {
      const found = await kv.leaseTimeToLive({ id, keys }, await optionsOf(host, call));
      return create(pb.LeaseTimeToLiveResponseSchema, {
        header: headerOf(kv.header()),
        ID: found.id,
        TTL: BigInt(found.ttlSeconds),
        grantedTTL: BigInt(found.grantedTtlSeconds),
        keys: [...found.keys],
      });
    },

    async leaseLeases(_request, call) {
      const ids = await kv.leases(await optionsOf(host, call));
      const leases = ids.map((ID) => create(pb.LeaseStatusSchema, { ID }));
      return create(pb.LeaseLeasesResponseSchema, { header: headerOf(kv.header()), leases });
    },
  };
}
