/** A replica's hashes at a check, as it sends them to the leader. */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { GroupId } from '../ids.ts';

export interface StateHashes {
  readonly hash: number;
  /** Leaves out the fields that no command has written. */
  readonly writtenHash: number | undefined;
}

export interface HashReport extends StateHashes {
  readonly group: GroupId;
  readonly index: number;
}

export function encodeReport({ group, index, hash, writtenHash }: HashReport): Uint8Array {
  const writer = new ByteWriter(32).number(group).number(index).number(hash);
  if (writtenHash !== undefined) writer.number(writtenHash);
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeReport(payload: Uint8Array): HashReport {
  const reader = new ByteReader(payload);
  const head = { group: reader.number(), index: reader.number(), hash: reader.number() };
  const writtenHash = reader.remaining > 0 ? reader.number() : undefined;
  reader.end();
  return { ...head, writtenHash };
}
