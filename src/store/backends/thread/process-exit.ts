/**
 * Lets a member leave or seal inside `process.exit()`, where the main thread can only block while the
 * worker goes on. The session is left to expire, so running handlers count as crashed.
 */
import type { Logger } from '../../../ports/logger.ts';
import type { MainChannel } from './protocol.ts';

export const leaveTimeoutMsDefault = 20_000;
/** For closing the files after `leaveTimeoutMs`. */
const marginMs = 2_000;

export interface Exit {
  readonly code: number;
  /** The application has begun to close the store. */
  readonly isClosing: boolean;
  /** Another process uses the data directory, and will take the member over. */
  readonly hasHeir: boolean;
}

/** Another code is a crash, after which the process restarts on its directory and resumes its vote. */
export function leavesAtExit({ code, isClosing, hasHeir }: Exit): boolean {
  return !hasHeir && (code === 0 || isClosing);
}

/** Runs on the main thread, and blocks it. */
export function closeBlocking(
  channel: MainChannel,
  logger: Logger,
  leaveTimeoutMs = leaveTimeoutMsDefault,
): void {
  const closed = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  const waitedMs = leaveTimeoutMs + marginMs;
  channel.notify('exit', closed);
  if (Atomics.wait(closed, 0, 0, waitedMs) !== 'timed-out') return;
  logger.warn(
    { waitedMs },
    'exiting before the member has left or sealed the backup: await store.close() before process.exit()',
  );
}

/** Runs on the worker thread. */
export function releaseMainThread(closed: Int32Array): void {
  Atomics.store(closed, 0, 1);
  Atomics.notify(closed, 0);
}
