/**
 * Quorate's extension of etcd's Status RPC: which members the responding server is connected to, and
 * which of them vote. It travels in a field that etcd ignores, and only when the request has it too.
 */
import { create, type Message } from '@bufbuild/protobuf';
import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import type { MemberState } from '../kv/api.ts';
import * as pb from './proto/gen/etcdserverpb/rpc_pb.ts';

const FIELD = 17_001;
const REACHABLE = 1;
const VOTER = 2;

/** A status request that also asks for the peer report. */
export function peerReportRequest(): pb.StatusRequest {
  return withPeerReport(create(pb.StatusRequestSchema), []);
}

export function wantsPeerReport(request: pb.StatusRequest): boolean {
  return fieldOf(request) !== undefined;
}

export function withPeerReport<T extends Message>(message: T, members: readonly MemberState[]): T {
  const writer = new BinaryWriter().fork();
  for (const { id, reachable, voter } of members) {
    writer.fixed64(id).uint32((reachable ? REACHABLE : 0) | (voter ? VOTER : 0));
  }
  const data = writer.join().finish();
  return { ...message, $unknown: [{ no: FIELD, wireType: WireType.LengthDelimited, data }] };
}

/** Empty if the server does not support the extension. */
export function peerReportOf(response: pb.StatusResponse): MemberState[] {
  const field = fieldOf(response);
  if (field === undefined) return [];
  const reader = new BinaryReader(new BinaryReader(field.data).bytes());
  const members: MemberState[] = [];
  while (reader.pos < reader.len) {
    const id = BigInt(reader.fixed64());
    const flags = reader.uint32();
    members.push({ id, reachable: (flags & REACHABLE) !== 0, voter: (flags & VOTER) !== 0 });
  }
  return members;
}

function fieldOf(message: Message) {
  return message.$unknown?.find(({ no }) => no === FIELD);
}
