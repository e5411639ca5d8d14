/**
 * A backup of a stopped member, taken from its directory. The application's machines are not available
 * here to apply the log, so each group is copied as its files have it: the newest state, from a
 * snapshot or a store, and the log entries after it. As when recovering from a lost majority, every
 * entry in the log counts, committed or not.
 */

import { ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import type { NamesOf } from '../../base/known-options.ts';
import type { BackupGroupHead, ContentKind } from '../../engine/backup/backup-format.ts';
import { BackupWriter } from '../../engine/backup/backup-writer.ts';
import { gatherBytes, writeEntry, writePair } from '../../engine/backup/contents.ts';
import type { GroupRecord } from '../../engine/cluster/system-machine.ts';
import { origin } from '../../engine/group/origin.ts';
import { decodeKeptState, GroupState } from '../../engine/group/state.ts';
import type { GroupLog } from '../../engine/log/group-log.ts';
import { settled } from '../../ports/settled.ts';
import type { OrderedStore } from '../../ports/store.ts';
import type { Position } from '../../raft/entry.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { kvStorePath, storePath } from '../groups/group-stores.ts';
import { readAnchor } from './clock-anchor.ts';
import { snapshotParts } from './snapshot-parts.ts';
import {
  catalogue,
  type DirectoryPorts,
  entriesFrom,
  type OpenDirectory,
  openDirectory,
  usable,
} from './stopped-directory.ts';

/** Options of `backupDirectory()`. */
export interface DirectoryBackupOptions {
  /** The groups to include. Default: all. */
  readonly groups?: readonly string[];
  /** Called with each group's header, before its data. Default: none. */
  readonly began?: (head: BackupGroupHead) => void;
}

export const directoryBackupOptionNames: NamesOf<DirectoryBackupOptions> = {
  groups: 'list',
  began: 'function',
};

/**
 * Streams the backup.
 * @throws as documented on `backupDirectory`
 */
export async function* directoryBackup(
  ports: DirectoryPorts,
  options: DirectoryBackupOptions = {},
): AsyncGenerator<Uint8Array, void> {
  const directory = await openDirectory(ports);
  try {
    yield* backupOfOpen(directory, options);
    await directory.session.run<null>((then) => directory.log.close(() => then(null)));
  } finally {
    await directory.release();
  }
}

export async function* backupOfOpen(
  directory: OpenDirectory,
  options: DirectoryBackupOptions = {},
): AsyncGenerator<Uint8Array, void> {
  const { ports, identity } = directory;
  const { clusterId, memberId, name: member } = identity;
  const writer = new BackupWriter(ports.crypto.createSha256());
  const clockOffsetMs = await readAnchor(ports.disk);
  yield writer.begin({ clusterId, member, memberId, timeMs: ports.clock.wallMs(), clockOffsetMs });
  for (const record of wanted(await catalogue(directory), options.groups)) {
    yield* group(directory, { record, writer, began: options.began });
  }
  yield writer.end();
}

function wanted(
  records: readonly GroupRecord[],
  names: readonly string[] | undefined,
): readonly GroupRecord[] {
  for (const name of names ?? []) {
    if (records.some((record) => record.name === name)) continue;
    throw new QuorateError('unknown-group', `group ${name} does not exist`);
  }
  return records.filter(({ name }) => names?.includes(name) ?? true);
}

interface GroupTaking {
  readonly record: GroupRecord;
  readonly writer: BackupWriter;
  readonly began: DirectoryBackupOptions['began'];
}

async function* group(directory: OpenDirectory, taking: GroupTaking): AsyncGenerator<Uint8Array> {
  const { record, writer } = taking;
  const log = directory.log.group(record.id);
  const snapshot = directory.found.newest.get(record.id)?.metadata;
  if (log === undefined && snapshot === undefined) return;
  const own = log ?? directory.log.openGroup(record.id);
  const store = await keptStore(directory.ports, record, own);
  try {
    const file = store === undefined ? usable(own, snapshot) : undefined;
    const base: Position | undefined = store?.position ?? file;
    if (base === undefined && own.firstIndex() > origin.index + 1) {
      const text = `the state of group ${record.name} is missing before entry ${own.firstIndex()}`;
      throw new QuorateError('snapshot-damaged', text);
    }
    const from = base ?? origin;
    const last = own.lastIndex() > from.index ? own.last() : from;
    const head: BackupGroupHead = {
      name: record.name,
      id: record.id,
      index: last.index,
      term: last.term,
      source: 'directory',
      base: { index: from.index, term: from.term },
      commit: Math.min(last.index, Math.max(from.index, own.hardState.commit)),
      ...(store === undefined ? {} : { store: store.kind }),
    };
    taking.began?.(head);
    yield writer.group(head);
    if (file !== undefined) {
      for await (const { kind, bytes } of snapshotParts(directory.session, file))
        yield* writer.content(kind, bytes);
    }
    if (store !== undefined) yield* engineContents(store.state, writer);
    const entries = entriesFrom(directory.session, own, from.index);
    yield* gathered(writer, 'entries', { items: entries, write: writeEntry });
    if (store !== undefined) {
      const pairs = store.layered.range({});
      yield* gathered(writer, 'pairs', { items: pairs, write: writePair });
    }
    yield writer.groupEnd();
  } finally {
    const open = store?.open;
    if (open !== undefined) await new Promise<void>((resolve) => open.close(() => resolve()));
  }
}

function* engineContents(state: GroupState, writer: BackupWriter): Generator<Uint8Array> {
  const parts = state.encode();
  for (let part = parts.next(); part.done !== true; part = parts.next()) {
    yield* writer.content('engine', part.value);
  }
}

async function* gathered<Item>(
  writer: BackupWriter,
  kind: ContentKind,
  {
    items,
    write,
  }: {
    readonly items: AsyncIterable<Item> | Iterable<Item>;
    readonly write: (into: ByteWriter, item: Item) => void;
  },
): AsyncGenerator<Uint8Array> {
  let row = new ByteWriter(gatherBytes);
  let bytes = 0;
  for await (const item of items) {
    const one = new ByteWriter();
    write(one, item);
    const written = one.finish();
    row.raw(written);
    bytes += written.length;
    if (bytes < gatherBytes) continue;
    yield* writer.content(kind, row.finish());
    row = new ByteWriter(gatherBytes);
    bytes = 0;
  }
  if (bytes > 0) yield* writer.content(kind, row.finish());
}

interface KeptStore {
  readonly kind: 'machine' | 'kv';
  readonly open: OrderedStore;
  readonly layered: LayeredStore;
  readonly position: Position;
  readonly state: GroupState;
}

/** Opens an on-disk machine's store, if it has one and the log continues from it without a gap. */
async function keptStore(
  { disk, stores }: DirectoryPorts,
  { id, name }: GroupRecord,
  log: GroupLog,
): Promise<KeptStore | undefined> {
  for (const [kind, path] of [
    ['machine', storePath(name)],
    ['kv', kvStorePath(name)],
  ] as const) {
    const isThere = await new Promise<boolean>((resolve, reject) => {
      disk.stat(path, (metadata) => {
        if (!(metadata instanceof QuorateError)) return resolve(true);
        // There is no such store. A group whose name is not a valid path cannot have one either.
        if (metadata.code === 'file-not-found' || metadata.code === 'invalid-config')
          resolve(false);
        else reject(metadata);
      });
    });
    if (!isThere) continue;
    const open = await settled<OrderedStore>((then) => stores.open(path, then));
    const kept = stateIn(open, { id, log });
    if (kept !== undefined) return { kind, open, ...kept };
    await new Promise<void>((resolve) => open.close(() => resolve()));
  }
  return undefined;
}

function stateIn(
  open: OrderedStore,
  { id, log }: { readonly id: number; readonly log: GroupLog },
): Pick<KeptStore, 'layered' | 'position' | 'state'> | undefined {
  const layered = new LayeredStore(open);
  const mark = layered.mark();
  if (mark === undefined || mark.position.index < log.firstIndex() - 1) return undefined;
  const state = new GroupState();
  try {
    decodeKeptState(id, mark.state, state);
  } catch (error) {
    // The store was left by a deleted group with the same name.
    if (error instanceof QuorateError && error.code === 'group-deleted') return undefined;
    throw error;
  }
  return { layered, position: mark.position, state };
}
