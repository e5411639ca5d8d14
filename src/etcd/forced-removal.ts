/** Quorate's extension of etcd's MemberRemove RPC: a field that skips the quorum check. etcd ignores it. */
import { create } from '@bufbuild/protobuf';
import { WireType } from '@bufbuild/protobuf/wire';
import * as pb from './proto/gen/etcdserverpb/rpc_pb.ts';

const FIELD = 17_001;

export function removalRequest(id: bigint, force: boolean): pb.MemberRemoveRequest {
  const request = create(pb.MemberRemoveRequestSchema, { ID: id });
  if (!force) return request;
  return {
    ...request,
    $unknown: [{ no: FIELD, wireType: WireType.Varint, data: Uint8Array.of(1) }],
  };
}

export function isForced(request: pb.MemberRemoveRequest): boolean {
  return request.$unknown?.some(({ no, data }) => no === FIELD && data[0] === 1) === true;
}
