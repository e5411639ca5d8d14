/** Finds a directory's snapshots at startup, and removes old ones. */
import { QuorateError } from '../../base/errors.ts';
import type { GroupId } from '../ids.ts';
import type { DiskTask } from '../log/disk-operation.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { snapshotDirectory } from '../log/format.ts';
import { SnapshotChain } from './snapshot-chain.ts';
import {
  decodeEnd,
  decodePiece,
  endBytes,
  pieceBytesMax,
  pieceHeadBytes,
  type SnapshotFacts,
  snapshotDamaged,
  snapshotOfName,
  snapshotPath,
} from './snapshot-format.ts';

/** A snapshot that is complete; its chunks are checked when they are read. */
export interface FoundSnapshot {
  readonly path: string;
  readonly facts: SnapshotFacts;
  readonly sizeBytes: number;
  /** The size of the machine's state. */
  readonly stateBytes: number;
}

export interface FoundSnapshots {
  /** The newest complete one of each group. */
  readonly newest: ReadonlyMap<GroupId, FoundSnapshot>;
  /** Errors for files that have a final name but are corrupt. These files are not removed. */
  readonly damaged: readonly QuorateError[];
}

/**
 * Finds the snapshots, and removes incomplete ones and those older than a complete one. Call it
 * after opening the log and before writing a snapshot. Fails with `wrong-directory` for a snapshot
 * of another cluster, or with `format-too-new`.
 */
export function findSnapshots(
  disk: DiskRequests,
  clusterId: number,
  then: (found: FoundSnapshots | QuorateError) => void,
): void {
  disk.names(snapshotDirectory, (names) => {
    if (names instanceof QuorateError) return then(names);
    const newest = new Map<GroupId, FoundSnapshot>();
    const damaged: QuorateError[] = [];
    const useless = names.filter((name) => /\.(tmp|part)$/.test(name));
    const complete = names.flatMap((name) => snapshotOfName(name) ?? []);
    complete.sort((a, b) => a.group - b.group || b.index - a.index);
    const look = (at: number): void => {
      const file = complete[at];
      if (file === undefined) {
        const paths = useless.map((name) => `${snapshotDirectory}/${name}`);
        // Sync even if there is nothing to remove. A killed process may not have synced the
        // directory, and the log that a snapshot replaces may be deleted from now on.
        removeAndSync(disk, paths, (error) => then(error ?? { newest, damaged }));
        return;
      }
      const { group, index } = file;
      if (newest.has(group)) {
        useless.push(`${group}-${index}`);
        return look(at + 1);
      }
      inspect(disk, { group, index }, (found) => {
        if (!(found instanceof QuorateError)) {
          if (found.facts.clusterId !== clusterId) return then(foreign(found));
          newest.set(group, found);
        } else if (found.code === 'snapshot-damaged') {
          damaged.push(found);
        } else {
          return then(found);
        }
        look(at + 1);
      });
    };
    look(0);
  });
}

/**
 * Removes a group's snapshots before `beforeIndex`. Later ones are retained even if unused, because
 * one from the leader is stored before Raft processes its message.
 */
export function removeSnapshots(
  disk: DiskRequests,
  group: GroupId,
  beforeIndex: number,
  then: (error: QuorateError | null) => void,
): void {
  disk.names(snapshotDirectory, (names) => {
    if (names instanceof QuorateError) return then(names);
    const old = names.filter((name) => {
      const file = snapshotOfName(name);
      return file?.group === group && file.index < beforeIndex;
    });
    if (old.length === 0) return then(null);
    const paths = old.map((name) => `${snapshotDirectory}/${name}`);
    removeAndSync(disk, paths, then);
  });
}

function removeAndSync(
  disk: DiskRequests,
  paths: readonly string[],
  then: (error: QuorateError | null) => void,
): void {
  const tasks: DiskTask[] = paths.map((path) => ({ type: 'remove', path }));
  tasks.push({ type: 'sync-directory', path: snapshotDirectory });
  disk.inOrder(tasks, then);
}

/** Reads and validates a snapshot's header and end frames. */
function inspect(
  disk: DiskRequests,
  { group, index }: { group: GroupId; index: number },
  then: (found: FoundSnapshot | QuorateError) => void,
): void {
  const path = snapshotPath(group, index);
  disk.facts(path, (facts) => {
    if (facts instanceof QuorateError) return then(facts);
    const { sizeBytes } = facts;
    const lengthBytes = pieceHeadBytes + pieceBytesMax;
    disk.bytes({ type: 'read', path, position: 0, lengthBytes }, (head) => {
      if (head instanceof QuorateError) return then(head);
      const chain = new SnapshotChain(path);
      const header = chain.take(head);
      if (header instanceof QuorateError) return then(header);
      if (chain.facts?.group !== group || chain.facts.index !== index) {
        return then(snapshotDamaged(path, 0, 'its header belongs to a different snapshot'));
      }
      const position = Math.max(0, sizeBytes - endBytes);
      disk.bytes({ type: 'read', path, position, lengthBytes: endBytes }, (tail) => {
        if (tail instanceof QuorateError) return then(tail);
        const end = decodePiece(tail);
        if (end?.kind !== 'end' || end.totalBytes !== endBytes) {
          return then(snapshotDamaged(path, position, 'the end marker is missing'));
        }
        then({ path, facts: chain.facts!, sizeBytes, stateBytes: decodeEnd(end).stateBytes });
      });
    });
  });
}

function foreign({ path, facts }: FoundSnapshot): QuorateError {
  return new QuorateError('wrong-directory', `${path} belongs to cluster ${facts.clusterId}`, {
    details: { path, offset: 0 },
  });
}
