/** The encoding of a store request that a follower passes to its leader. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { Reader } from '../../raft/reads.ts';
import type { Caller } from '../api.ts';
import { leaderRequestKinds } from '../proposer.ts';

/** What a follower says about itself, with release 0.4. */
export interface Sender extends Reader {
  /** Whether the leader may replicate to it in batches. */
  readonly mayLag: boolean;
}

export interface ForwardedRequest {
  readonly sender: Sender | undefined;
  readonly caller: Caller | undefined;
  readonly request: Uint8Array;
}

export function encodeForwarded({ sender, caller, request }: ForwardedRequest): Uint8Array {
  const writer = ByteWriter.pooled(request.length + (caller ? 64 : 16));
  if (sender === undefined) writer.byte(leaderRequestKinds.store);
  else {
    writer.byte(leaderRequestKinds.storeWithSender);
    writer.number(sender.member).number(sender.term).flag(sender.mayLag);
  }
  writer.flag(caller !== undefined);
  if (caller !== undefined) writer.text(caller.user).number(caller.revision);
  return writer.raw(request).finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeForwarded(payload: Uint8Array): ForwardedRequest {
  const reader = new ByteReader(payload);
  const sender =
    reader.byte() === leaderRequestKinds.store
      ? undefined
      : { member: reader.number(), term: reader.number(), mayLag: reader.flag() };
  const caller = reader.flag() ? { user: reader.text(), revision: reader.number() } : undefined;
  return { sender, caller, request: reader.raw(reader.remaining) };
}
