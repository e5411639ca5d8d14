/** `store.acquire()`: locks without a callback. A handle counts as a running handler until it is released. */

import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { checkNumber } from '../../base/check-number.ts';
import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { after } from '../../ports/sleep.ts';
import { withOutcome } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { signalOf, withSignal } from '../runtime/handler-signal.ts';
import { traceLockWait } from '../runtime/tracing.ts';
import type { Work } from '../runtime/work.ts';
import {
  type Held,
  lockLost,
  runLockTask,
  type SemaphoreOptions,
  semaphoreOptionNames,
} from './lock.ts';
import { acquireAll, type HeldLocks, lockKeysOf } from './lock-set.ts';

/** Locks that are held until you release them. */
export interface LockHandle extends HeldLocks {
  /** Releases all of them. It may be repeated, and never rejects. */
  release(): Promise<void>;
  /** Like `release()`. @throws QuorateError `lock-lost` if a lock was lost before that, or `holdMs` ended */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Options of `acquire()`. */
export interface LockHandleOptions extends SemaphoreOptions {
  /** Fires the handle's signal and releases the locks this long after it has them all. Default: no limit. */
  readonly holdMs?: number | undefined;
}

export function acquireHandle(
  core: Core,
  names: string | readonly string[],
  options: LockHandleOptions,
): Promise<LockHandle> {
  const handle = new Promise<LockHandle>((resolve, reject) => {
    const onTooLate = (error: QuorateError): void => {
      // A suspended handler may never get to await it, and an unhandled rejection would end the process.
      handle.catch(() => {});
      reject(error);
    };
    const receiver = { onHeld: resolve, onTooLate };
    runLockTask(core, 'lock', () => hold(core, names, options, receiver)).catch(reject);
  });
  return handle;
}

interface HandleReceiver {
  onHeld(handle: LockHandle): void;
  /** The calling handler was suspended while it waited, so nothing would release the handle. */
  onTooLate(error: QuorateError): void;
}

/** Resolves once the handle is released. */
async function hold(
  core: Core,
  names: string | readonly string[],
  options: LockHandleOptions,
  { onHeld, onTooLate }: HandleReceiver,
): Promise<void> {
  options = readOptions(options, { ...semaphoreOptionNames, holdMs: 'number' });
  const holdMs = options.holdMs ?? Number.POSITIVE_INFINITY;
  checkNumber('holdMs', holdMs, { min: 1 });
  const keys = lockKeysOf(names);
  const owner = ownerOfHandle();
  const stopped = new CancelController();
  const unlisten = whenFired([options.signal], (reason) => stopped.fire(reason));
  const dropped = new CancelController();
  const unwatch = owner?.onDropped(() => dropped.fire(undefined));
  const subject = keys.join(', ');
  const locks = await traceLockWait(subject, () =>
    acquireAll(core, keys, { ...options, signal: stopped }),
  ).catch((error: unknown) => {
    unwatch?.();
    unlisten();
    throw error;
  });
  const released = new CancelController();
  let expiry: QuorateError | undefined;
  const expire = (why: string): void => {
    expiry = new QuorateError('lock-lost', `${subject} was held ${why}`);
    stopped.fire(expiry);
    void release();
  };
  const cancelTimer = after(core.clock, holdMs, () =>
    expire(`for longer than holdMs (${holdMs} ms)`),
  );
  const release = async (): Promise<void> => {
    cancelTimer();
    unwatch?.();
    unlisten();
    await locks.release();
    released.fire(undefined);
  };
  const dispose = async (): Promise<void> => {
    await release();
    if (expiry !== undefined || locks.lost) throw withOutcome(expiry ?? lockLost(subject), true);
  };
  whenFired([dropped], () => expire('by a queue handler that was suspended'));
  const signal = signalOf(locks);
  signal.lendToCallers();
  const { key, fencingToken } = locks as Partial<Held>;
  const held = { ...(key && { key, fencingToken }), of: locks.of, release };
  if (expiry === undefined) onHeld(withSignal({ ...held, [Symbol.asyncDispose]: dispose }, signal));
  else onTooLate(expiry);
  await new Promise((resolve) => released.subscribe(resolve));
}

/**
 * The calling job, whose suspension must release the handle because it never reaches its `finally`. None in a
 * step, whose callback is never suspended.
 * @throws QuorateError `invalid-config` in a workflow, outside a step
 */
function ownerOfHandle(): Work | undefined {
  const { work, call } = handlerContext.current;
  const job = work?.job;
  if (call?.step !== undefined) return undefined;
  if (job?.init.isWorkflow !== true || !job.isRunning) return job;
  throw new QuorateError(
    'invalid-config',
    'a workflow may call acquire() only inside a step, because a suspended run would never release the handle: move it into run.step(), or use lock()',
  );
}
