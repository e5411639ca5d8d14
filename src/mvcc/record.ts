/**
 * The stored forms of a key: one record per revision, and an index entry that has no value but
 * enough metadata to write the next record.
 *
 * A key's records form a backward linked list. Each also has a *jump* pointer, chosen as in E. W.
 * Myers, "An applicative random-access stack" (1983), so any predecessor is reachable in O(log n)
 * steps. Jumps are immutable, so nothing is rewritten. They may point to compacted revisions, but
 * those are never requested.
 */
import { ByteReader, type ByteWriter } from '../base/binary.ts';
import { PackedWriter } from '../base/packed-writer.ts';
import { leaseBytes, leaseId, type Revision } from './layout.ts';

/** A pointer to an earlier revision of a key, with the key's `depth` at that revision. */
export interface Jump extends Revision {
  readonly depth: number;
  /** Not stored: the jump of that revision's record, or null if it has none. Undefined if unknown. */
  readonly further?: Jump | null | undefined;
}

/** A key as it is at a revision; for a deletion `version` and `createRevision` are 0. */
export interface KeyState {
  readonly deleted: boolean;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

/** What the store holds under a revision. */
export interface KeyRecord extends KeyState {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The revision of the key's previous change, which may be a deletion. */
  readonly previous: Revision | undefined;
  readonly jump: Jump | undefined;
}

/** What the index holds for a key. */
export interface IndexEntry extends KeyState {
  /** The latest revision of the key. */
  readonly latest: Revision;
  /** How many revisions the key has had, counted from 1. */
  readonly depth: number;
  readonly jump: Jump | undefined;
  /** The skip pointer (`jump`) of the record that this entry's `jump` points to. */
  readonly nextJump: Jump | undefined;
}

const flags = { deleted: 1, lease: 2, previous: 4, jump: 8, nextJump: 16 };

const packed = new PackedWriter();

export function encodeRecord(record: KeyRecord): Uint8Array {
  const { key, value, lease, previous, jump } = record;
  const writer = packed.begin();
  writer.byte(
    (record.deleted ? flags.deleted : 0) |
      (lease === 0n ? 0 : flags.lease) |
      (previous === undefined ? 0 : flags.previous) |
      (jump === undefined ? 0 : flags.jump),
  );
  writer.bytes(key).number(record.createRevision).number(record.version);
  if (lease !== 0n) writer.raw(leaseBytes(lease));
  if (previous !== undefined) writer.number(previous.main).number(previous.sub);
  if (jump !== undefined) writeJump(writer, jump);
  writer.raw(value);
  return packed.finish();
}

export function decodeRecord(bytes: Uint8Array): KeyRecord {
  const reader = new ByteReader(bytes);
  const set = reader.byte();
  const key = reader.bytes();
  const createRevision = reader.number();
  const version = reader.number();
  const lease = (set & flags.lease) === 0 ? 0n : leaseId(reader.raw(8));
  const previous =
    (set & flags.previous) === 0 ? undefined : { main: reader.number(), sub: reader.number() };
  const jump = (set & flags.jump) === 0 ? undefined : readJump(reader);
  const value = reader.raw(reader.remaining);
  const deleted = (set & flags.deleted) !== 0;
  return { deleted, key, value, createRevision, version, lease, previous, jump };
}

/** Reads an encoded record's skip pointer (`jump`) without decoding the rest. */
export function recordJump(bytes: Uint8Array): Jump | undefined {
  const set = bytes[0]!;
  if ((set & flags.jump) === 0) return undefined;
  const reader = new ByteReader(bytes);
  reader.byte();
  reader.skip(reader.number());
  reader.number();
  reader.number();
  if ((set & flags.lease) !== 0) reader.skip(8);
  if ((set & flags.previous) !== 0) {
    reader.number();
    reader.number();
  }
  return readJump(reader);
}

export function encodeEntry(entry: IndexEntry): Uint8Array {
  const { latest, lease, jump, nextJump } = entry;
  const writer = packed.begin();
  writer.byte(
    (entry.deleted ? flags.deleted : 0) |
      (lease === 0n ? 0 : flags.lease) |
      (jump === undefined ? 0 : flags.jump) |
      (nextJump === undefined ? 0 : flags.nextJump),
  );
  writer.number(latest.main).number(latest.sub);
  writer.number(entry.createRevision).number(entry.version).number(entry.depth);
  if (lease !== 0n) writer.raw(leaseBytes(lease));
  if (jump !== undefined) writeJump(writer, jump);
  if (nextJump !== undefined) writeJump(writer, nextJump);
  return packed.finish();
}

export function decodeEntry(bytes: Uint8Array): IndexEntry {
  const reader = new ByteReader(bytes);
  const set = reader.byte();
  const latest = { main: reader.number(), sub: reader.number() };
  const createRevision = reader.number();
  const version = reader.number();
  const depth = reader.number();
  const lease = (set & flags.lease) === 0 ? 0n : leaseId(reader.raw(8));
  const jump = (set & flags.jump) === 0 ? undefined : readJump(reader);
  const nextJump = (set & flags.nextJump) === 0 ? undefined : readJump(reader);
  const deleted = (set & flags.deleted) !== 0;
  return { deleted, latest, createRevision, version, depth, lease, jump, nextJump };
}

/** Whether an encoded entry or record is not a tombstone, without decoding it. */
export function isLive(bytes: Uint8Array): boolean {
  return (bytes[0]! & flags.deleted) === 0;
}

function writeJump(writer: ByteWriter, { main, sub, depth }: Jump): void {
  writer.number(main).number(sub).number(depth);
}

function readJump(reader: ByteReader): Jump {
  return {
    main: reader.number(),
    sub: reader.number(),
    depth: reader.number(),
    further: undefined,
  };
}
