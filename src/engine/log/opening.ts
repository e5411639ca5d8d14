/**
 * Opens or initializes a data directory. The identity is written last, so a directory without one
 * holds no important data and is initialized from scratch.
 */
import { QuorateError } from '../../base/errors.ts';
import type { DiskTask } from './disk-operation.ts';
import type { DiskRequests } from './disk-requests.ts';
import { snapshotDirectory } from './format.ts';
import {
  corruptIdentityError,
  decodeIdentity,
  encodeIdentity,
  type Identity,
  identityBytesMax,
  identityPath,
} from './identity.ts';
import type { MemberLog } from './member-log.ts';
import { type RecoveryReport, recoverLog } from './recovery.ts';
import { isSegmentFile, logDirectory } from './segment-format.ts';
import { prepareTasks } from './segments.ts';
import { type LogOptions, type LogSettings, logSettings } from './settings.ts';
import { encodeVotes, slotBytes, slotOf, votePath } from './vote-format.ts';

/** A directory that was opened. */
export interface OpenedLog {
  readonly identity: Identity;
  readonly log: MemberLog;
  readonly report: RecoveryReport;
}

/**
 * Opens the log of a directory, whose lock the caller must hold. The result is `new` if there is no
 * identity file; use {@link foundLog} to create one.
 *
 * Fails with `identity-damaged`, `log-damaged`, `vote-damaged`, `wrong-directory`, `format-too-new`
 * (`details` hold `path` and `offset`) or a disk error, including `disk-full` if not even one batch
 * can be written.
 *
 * @throws QuorateError `invalid-config`, synchronously, for options out of range.
 */
export function openLog(
  disk: DiskRequests,
  options: LogOptions,
  answer: (result: OpenedLog | 'new' | QuorateError) => void,
): void {
  const settings = logSettings(options);
  // A killed process may have left directory entries that are visible but not durable. Sync them
  // before relying on them.
  disk.run({ type: 'sync-directory', path: '' }, (error) => {
    if (error === null) openSynced(disk, settings, answer);
    else answer(error);
  });
}

function openSynced(
  disk: DiskRequests,
  settings: LogSettings,
  answer: (result: OpenedLog | 'new' | QuorateError) => void,
): void {
  const read = { type: 'read-whole' as const, path: identityPath, bytesMax: identityBytesMax };
  disk.bytes(read, (bytes) => {
    if (bytes instanceof QuorateError) {
      if (bytes.code === 'file-not-found') answer('new');
      else answer(bytes.code === 'file-too-large' ? corruptIdentityError() : bytes);
      return;
    }
    const identity = decoded(bytes);
    if (identity instanceof QuorateError) return answer(identity);
    recoverLog(disk, { identity, settings }, (result) => {
      answer(result instanceof QuorateError ? result : { identity, ...result });
    });
  });
}

/**
 * Initializes a directory for a new member and opens it, removing any files left by an interrupted
 * attempt. Disk errors are passed to `answer`.
 *
 * @throws QuorateError `invalid-config`, synchronously, for an identity or options out of range.
 */
export function foundLog(
  disk: DiskRequests,
  identity: Identity,
  options: LogOptions,
  answer: (result: OpenedLog | QuorateError) => void,
): void {
  const { firstSegmentBytes } = logSettings(options);
  const content = encodeIdentity(identity);
  const fail = (error: QuorateError): void => answer(error);
  disk.run({ type: 'make-directory', path: logDirectory }, (error) => {
    if (error !== null) return fail(error);
    disk.names(logDirectory, (names) => {
      if (names instanceof QuorateError) return fail(names);
      const leftovers = names.filter(isSegmentFile).map((name): DiskTask => {
        return { type: 'remove', path: `${logDirectory}/${name}` };
      });
      const tasks: DiskTask[] = [
        ...leftovers,
        { type: 'make-directory', path: snapshotDirectory },
        { type: 'create', path: votePath, sizeBytes: 2 * slotBytes },
        ...[1, 2].map((sequence) => firstVotes(identity, sequence)),
        ...prepareTasks(identity, firstSegmentBytes, { sequence: 1, firstNumber: 1 }),
        { type: 'sync-directory', path: '' },
        { type: 'write-atomically', path: identityPath, content },
      ];
      disk.inOrder(tasks, (failed) => {
        if (failed !== null) return fail(failed);
        openLog(disk, options, (opened) => {
          if (opened !== 'new') return answer(opened);
          fail(
            new QuorateError(
              'disk-failed',
              'the identity file is missing right after it was written',
            ),
          );
        });
      });
    });
  });
}

/** Writes an empty table, so that both slots are valid from the start. */
function firstVotes(identity: Identity, sequence: number): DiskTask {
  const table = { sequence, logSyncedThrough: 0, unknownSuspect: false, rows: new Map() };
  const buffers = [encodeVotes(table, identity)];
  return {
    type: 'write',
    path: votePath,
    position: slotOf(sequence) * slotBytes,
    buffers,
    sync: true,
  };
}

function decoded(bytes: Uint8Array): Identity | QuorateError {
  try {
    return decodeIdentity(bytes);
  } catch (error) {
    if (error instanceof QuorateError) return error;
    throw error;
  }
}
