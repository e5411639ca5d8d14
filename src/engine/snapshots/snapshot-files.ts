/** Finds a directory's snapshots at startup, and removes old ones. */
import { QuorateError } from '../../base/errors.ts';
import type { GroupId } from '../ids.ts';
import type { DiskTask } from '../log/disk-operation.ts';
import type { DiskRequests } from '../log/disk-requests.ts';
import { snapshotDirectory } from '../log/format.ts';
import { SnapshotChain } from './snapshot-chain.ts';
import {
  corruptSnapshotError,
  decodeEnd,
  decodeFrame,
  endBytes,
  frameBytesMax,
  frameHeaderBytes,
  isSnapshotFile,
  type SnapshotMetadata,
  snapshotOfName,
  snapshotPath,
} from './snapshot-format.ts';

/** A snapshot that is complete; its chunks are checked when they are read. */
export interface FoundSnapshot {
  readonly path: string;
  readonly metadata: SnapshotMetadata;
  readonly sizeBytes: number;
  /** The size of the machine's state. */
  readonly stateBytes: number;
}

export interface FoundSnapshots {
  /** The newest complete one of each group. */
  readonly newest: ReadonlyMap<GroupId, FoundSnapshot>;
  /** Errors for files that have a final name but are corrupt. These files are not removed. */
  readonly corrupt: readonly QuorateError[];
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
    const corrupt: QuorateError[] = [];
    const useless = names.filter((name) => isSnapshotFile(name) && name.includes('.'));
    const complete = names.flatMap((name) => snapshotOfName(name) ?? []);
    complete.sort((a, b) => a.group - b.group || b.index - a.index);
    const examine = (at: number): void => {
      const file = complete[at];
      if (file === undefined) {
        const paths = useless.map((name) => `${snapshotDirectory}/${name}`);
        // Sync even if there is nothing to remove. A killed process may not have synced the
        // directory, and the log that a snapshot replaces may be deleted from now on.
        removeAndSync(disk, paths, (error) => then(error ?? { newest, corrupt }));
        return;
      }
      const { group, index } = file;
      if (newest.has(group)) {
        useless.push(`${group}-${index}`);
        return examine(at + 1);
      }
      inspect(disk, { group, index }, (found) => {
        if (!(found instanceof QuorateError)) {
          if (found.metadata.clusterId !== clusterId) return then(foreign(found));
          newest.set(group, found);
        } else if (found.code === 'snapshot-damaged') {
          corrupt.push(found);
        } else {
          return then(found);
        }
        examine(at + 1);
      });
    };
    examine(0);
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
  mayPause?: () => boolean,
): void {
  disk.names(snapshotDirectory, (names) => {
    if (names instanceof QuorateError) return then(names);
    const old = names.filter((name) => {
      const file = snapshotOfName(name);
      return file?.group === group && file.index < beforeIndex;
    });
    if (old.length === 0) return then(null);
    const paths = old.map((name) => `${snapshotDirectory}/${name}`);
    removeAndSync(disk, paths, then, mayPause);
  });
}

function removeAndSync(
  disk: DiskRequests,
  paths: readonly string[],
  then: (error: QuorateError | null) => void,
  mayPause?: () => boolean,
): void {
  const tasks: DiskTask[] = paths.map((path) => ({ type: 'remove', path, mayPause }));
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
  disk.facts(path, (metadata) => {
    if (metadata instanceof QuorateError) return then(metadata);
    const { sizeBytes } = metadata;
    const lengthBytes = frameHeaderBytes + frameBytesMax;
    disk.bytes({ type: 'read', path, position: 0, lengthBytes }, (head) => {
      if (head instanceof QuorateError) return then(head);
      const chain = new SnapshotChain(path);
      const header = chain.take(head);
      if (header instanceof QuorateError) return then(header);
      if (chain.metadata?.group !== group || chain.metadata.index !== index) {
        return then(corruptSnapshotError(path, 0, 'its header belongs to a different snapshot'));
      }
      const position = Math.max(0, sizeBytes - endBytes);
      disk.bytes({ type: 'read', path, position, lengthBytes: endBytes }, (tail) => {
        if (tail instanceof QuorateError) return then(tail);
        const end = decodeFrame(tail);
        if (end?.kind !== 'end' || end.totalBytes !== endBytes) {
          return then(corruptSnapshotError(path, position, 'the end marker is missing'));
        }
        then({ path, metadata: chain.metadata!, sizeBytes, stateBytes: decodeEnd(end).stateBytes });
      });
    });
  });
}

function foreign({ path, metadata }: FoundSnapshot): QuorateError {
  return new QuorateError('wrong-directory', `${path} belongs to cluster ${metadata.clusterId}`, {
    details: { path, offset: 0 },
  });
}
