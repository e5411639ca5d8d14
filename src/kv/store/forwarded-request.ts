/** The encoding of a store request that a follower passes to its leader. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { Caller } from '../api.ts';
import { leaderRequestKinds } from '../proposer.ts';

export interface ForwardedRequest {
  readonly caller: Caller | undefined;
  readonly request: Uint8Array;
}

export function encodeForwarded({ caller, request }: ForwardedRequest): Uint8Array {
  const writer = ByteWriter.pooled(request.length + (caller ? 64 : 16));
  writer.byte(leaderRequestKinds.store);
  writer.flag(caller !== undefined);
  if (caller !== undefined) writer.text(caller.user).number(caller.revision);
  return writer.raw(request).finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeForwarded(payload: Uint8Array): ForwardedRequest {
  const reader = new ByteReader(payload);
  reader.byte();
  const caller = reader.flag() ? { user: reader.text(), revision: reader.number() } : undefined;
  return { caller, request: reader.raw(reader.remaining) };
}
