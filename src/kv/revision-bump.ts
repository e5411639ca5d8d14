/**
 * Raises the revision of a key-value group while it is restored, so that fencing tokens stay above
 * those issued after the backup. The log in a stopped member's backup is replayed first, because
 * its transactions compare against the old revisions.
 */
import { ByteReader } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import { hasCode } from '../base/has-code.ts';
import { joinBytes } from '../base/join-bytes.ts';
import type { BackupGroupHead } from '../engine/backup/backup-format.ts';
import { entryFields, pairFields } from '../engine/backup/contents.ts';
import { unwrap } from '../engine/group/envelope.ts';
import { readFeatures } from '../engine/group/feature-names.ts';
import { GroupState } from '../engine/group/state.ts';
import type { BackupChunk } from '../member/backup/backup-iterator.ts';
import type { RevisionBump } from '../member/backup/raised-store.ts';
import { AuthRules } from '../mvcc/auth-rules.ts';
import { settled } from '../ports/settled.ts';
import { StateRestore, streamState } from '../storage/state-stream.ts';
import { KvMachine } from './machine.ts';
import { raiseRevision } from './raise-revision.ts';

/** Yields the group's state after the bump, as the parts of a snapshot. */
export async function* bumpRevision(bump: RevisionBump): AsyncGenerator<BackupChunk> {
  const { scratch, group } = bump;
  const state = await loadState(bump).catch((error: unknown) => {
    // The backup's checksums are right, so the snapshot is another machine's.
    throw !isKnownStore(group) && hasCode(error, 'snapshot-damaged') ? noStore(group) : error;
  });
  if (group.source === 'directory') await replayLog(bump, state);
  if (bump.withoutAuth) new AuthRules(scratch).apply({ type: 'auth-disable' });
  const clusterMs = bump.onTimes && new KvMachine(scratch).store.format?.nowMs;
  if (clusterMs !== undefined) bump.onTimes?.({ wallMs: state.timeMs, clusterMs });
  raiseRevision(scratch, bump.raise);
  for (const bytes of { [Symbol.iterator]: () => state.encode() }) yield { kind: 'engine', bytes };
  for (const bytes of { [Symbol.iterator]: () => streamState(scratch) })
    yield { kind: 'chunk', bytes };
}

async function loadState({ scratch, read }: RevisionBump): Promise<GroupState> {
  const restore = new StateRestore(scratch);
  const pairs = pairFields();
  const engine: Uint8Array[] = [];
  let hasChunks = false;
  for await (const { kind, bytes } of read()) {
    if (kind === 'engine') engine.push(new Uint8Array(bytes));
    if (kind === 'chunk') restore.chunk(new Uint8Array(bytes));
    if (kind === 'pairs') for (const { key, value } of pairs.push(bytes)) scratch.put(key, value);
    hasChunks ||= kind === 'chunk';
    await settled((done) => scratch.drain(done));
  }
  pairs.finish();
  if (hasChunks) restore.finish();
  else scratch.endRestore();
  const state = new GroupState();
  if (engine.length > 0) state.decode(joinBytes(engine));
  return state;
}

async function replayLog({ scratch, read, group }: RevisionBump, state: GroupState): Promise<void> {
  // Replay without a limit on operations: the old cluster checked its own before proposing.
  const machine = new KvMachine(scratch, { transactionOperationsMax: Number.MAX_SAFE_INTEGER });
  const entries = entryFields((group.base ?? group).index);
  for await (const { kind, bytes } of read()) {
    if (kind !== 'entries') continue;
    for (const { data, index, term } of entries.push(bytes)) {
      if (data.length === 0) continue;
      const envelope = unwrap(data);
      if (envelope.kind === 'features') {
        state.features = new Set([
          ...state.features,
          ...readFeatures(new ByteReader(envelope.body)),
        ]);
      } else state.apply(machine, envelope, index, term);
    }
  }
  entries.finish();
  // A stopped member's backup may not name its machine, so recognize a key-value group by its
  // member table, which is never empty.
  if (!isKnownStore(group) && machine.cluster.rows.length === 0) throw noStore(group);
  machine.store.records.save();
  machine.model.save();
}

function isKnownStore({ machine, store }: BackupGroupHead): boolean {
  return (machine?.kind ?? store) === 'kv';
}

function noStore({ name }: BackupGroupHead): QuorateError {
  return new QuorateError('wrong-machine', `group ${name} is not a key-value store`);
}
