/** Writes a key-value group's state as a snapshot whose revision is raised, and whose history is dropped. */

import { hasCode } from '../../base/has-code.ts';
import type { BackupGroupHead } from '../../engine/backup/backup-format.ts';
import { isContent } from '../../engine/backup/backup-reader.ts';
import { settled } from '../../ports/settled.ts';
import type { OrderedStore, Stores } from '../../ports/store.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { kvStorePath } from '../groups/group-stores.ts';
import type { BackupChunk } from './backup-iterator.ts';
import type { RestoredFrame } from './backup-source.ts';
import type { Raise } from './restore-bumps.ts';
import type { SnapshotPlacing } from './snapshot-placing.ts';

/** The wall time of a store's last command, and the last cluster time that it logged. */
export interface LastTimes {
  readonly wallMs: number;
  readonly clusterMs: number;
}

/** What a restore asks for besides a higher revision. */
interface Extras {
  readonly withoutAuth?: boolean | undefined;
  /** Not called for a group that keeps no cluster time. */
  onTimes?(times: LastTimes): void;
}

/** A key-value group whose revision is to be raised. */
export interface RevisionBump extends Extras {
  readonly group: BackupGroupHead;
  readonly raise: Raise;
  /** An empty store to work in. */
  readonly scratch: LayeredStore;
  /** Reads the group's contents from the start. */
  read(): AsyncIterable<BackupChunk>;
}

/**
 * Produces the snapshot. Supplied by the key-value layer, which knows the format.
 * @throws QuorateError `wrong-machine` if the group is no key-value store
 */
export type RevisionBumper = (bump: RevisionBump) => AsyncIterable<BackupChunk>;

interface BackedUpGroup extends Extras {
  readonly group: BackupGroupHead;
  readonly stores: Stores;
  readonly bumper: RevisionBumper;
  /** Reads the backup that has the group. */
  frames(): AsyncIterable<RestoredFrame>;
}

/** Whether the group is a key-value store. */
export async function holdsKeys(source: BackedUpGroup): Promise<boolean> {
  const { machine, store, name } = source.group;
  const kind = machine?.kind ?? store;
  if (kind !== undefined || name !== 'kv') return kind === 'kv';
  // A stopped member that never flushed its store has left only its log as evidence.
  try {
    for await (const _ of raisedState(source, { by: 0, floor: 0 })) break;
    return true;
  } catch (error) {
    if (hasCode(error, 'wrong-machine')) return false;
    throw error;
  }
}

export async function placeRaisedStore(
  source: BackedUpGroup,
  raise: Raise,
  placing: SnapshotPlacing,
): Promise<void> {
  try {
    for await (const { kind, bytes } of raisedState(source, raise))
      await placing.write(kind === 'engine' ? kind : 'chunk', bytes);
  } catch (error) {
    await placing.abandon();
    throw error;
  }
  await placing.finish();
}

async function* raisedState(
  { stores, bumper, group, frames, ...extras }: BackedUpGroup,
  raise: Raise,
): AsyncGenerator<BackupChunk> {
  const path = `${kvStorePath(group.name)}-raising`;
  // An interrupted attempt may have left one.
  await settled((done) => stores.remove(path, done));
  const open = await settled<OrderedStore>((then) => stores.open(path, then));
  try {
    const read = () => contentsOf(frames(), group.name);
    yield* bumper({ ...extras, group, raise, scratch: new LayeredStore(open), read });
  } finally {
    await new Promise<void>((resolve) => open.close(() => resolve()));
    await settled((done) => stores.remove(path, done));
  }
}

async function* contentsOf(
  frames: AsyncIterable<RestoredFrame>,
  group: string,
): AsyncGenerator<BackupChunk> {
  let current: string | undefined;
  for await (const frame of frames) {
    if (frame.kind === 'group') current = frame.head.name;
    else if (isContent(frame) && current === group)
      yield { kind: frame.kind, bytes: frame.content };
  }
}
