/** One change of a key: its next index entry, and its record. Replicas must agree on every byte. */
import { crc32c } from '../base/crc32c.ts';
import type { StoreEditor } from '../storage/staged-layer.ts';
import type { Heads } from './heads.ts';
import { readEntry } from './key-index.ts';
import { type Revision, revisionKey } from './layout.ts';
import type { WriteMetadata } from './metadata.ts';
import { encodeRecord, type IndexEntry, type Jump, type KeyState, recordJump } from './record.ts';

interface Parts {
  readonly storage: StoreEditor;
  readonly metadata: WriteMetadata;
  readonly heads: Heads | undefined;
}

/**
 * What the index holds for a key, as commands see it.
 * @param name of the key's head, which saves decoding it
 */
export function entryOf(
  { storage, metadata, heads }: Parts,
  key: Uint8Array,
  name?: string,
): IndexEntry | undefined {
  const entry = (name === undefined ? undefined : heads?.find(name)) ?? readEntry(storage, key);
  // Treat a compacted tombstone as absent: replicas remove it at different times, but must agree.
  const isGone = entry?.deleted === true && entry.latest.main < metadata.compactRevision;
  return isGone ? undefined : entry;
}

/**
 * The entry that follows `before`. Its skip pointers (jumps) obey Myers' rule: if the last two jumps
 * have equal length, the new one spans both plus one step. Otherwise it is one step.
 */
export function entryAfter(
  parts: Parts,
  before: IndexEntry | undefined,
  state: KeyState,
  latest: Revision,
): IndexEntry {
  let jump: Jump | undefined;
  let nextJump: Jump | undefined;
  if (before !== undefined) {
    const jumpDepth = before.jump?.depth ?? 0;
    const spansBoth = before.depth - jumpDepth === jumpDepth - (before.nextJump?.depth ?? 0);
    const { main, sub } = before.latest;
    jump = spansBoth
      ? before.nextJump
      : { main, sub, depth: before.depth, further: before.jump ?? null };
    nextJump = spansBoth ? jumpOf(parts, before.nextJump) : before.jump;
  }
  // The fields are listed because spreading `state` would cost more than the rest of this function.
  const { deleted, createRevision, version, lease } = state;
  const depth = (before?.depth ?? 0) + 1;
  return { deleted, latest, createRevision, version, depth, lease, jump, nextJump };
}

/** Writes the record of an entry, adds it to the hash, and returns it. */
export function writeRecord(
  { storage, metadata }: Parts,
  key: Uint8Array,
  value: Uint8Array,
  { deleted, createRevision, version, lease, latest, jump }: IndexEntry,
  before: IndexEntry | undefined,
): Uint8Array {
  const previous = before?.latest;
  const fields = { deleted, key, value, createRevision, version, lease, previous, jump };
  const record = encodeRecord(fields);
  const at = revisionKey(latest.main, latest.sub);
  storage.append(at, record);
  metadata.hash = crc32c(record, 0, record.length, crc32c(at, 0, at.length, metadata.hash));
  return record;
}

/**
 * The skip pointer (`jump`) of an earlier record. A compacted record has none, whether or not this
 * replica has removed it yet.
 */
function jumpOf({ storage, metadata }: Parts, at: Jump | undefined): Jump | undefined {
  if (at === undefined || at.main < metadata.compactRevision) return undefined;
  if (at.further !== undefined) return at.further ?? undefined;
  const bytes = storage.get(revisionKey(at.main, at.sub));
  return bytes && recordJump(bytes);
}
