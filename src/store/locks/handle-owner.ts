/**
 * Ties a lock handle to the queue handler that takes it, because a suspended handler never reaches its
 * `finally`. One that has only timed out keeps the handle, as it does a `lock()`: its code may still run.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { isCalledBy } from '../runtime/async-stack.ts';
import type { Core } from '../runtime/core.ts';
import { runningWork, type Work } from '../runtime/running-work.ts';
import { callContexts } from '../workflows/call-context.ts';

/** Never released, so that what a step has started still counts as inside it after the step. */
const contextUser = { usesContext: false };

/**
 * The handlers of which one is the caller. None for a step, whose callback is never suspended.
 * @throws QuorateError `invalid-config` in a workflow, outside a step
 */
export function ownersOfHandle(core: Core): readonly Work[] {
  runningWork.trackFromNow();
  callContexts.retain(contextUser);
  const context = callContexts.current;
  if (context?.step !== undefined) return [];
  if (context !== undefined) throw outsideStep();
  const job = runningWork.current?.job;
  if (job?.init.isWorkflow && job.init.isRunning()) throw outsideStep();
  if (job !== undefined) return [job];
  // Only the stack shows a handler that began before the first `acquire()`, and not which one it is.
  const untracked = runningWork.untracked(core.work);
  if (untracked.length === 0) return [];
  if (isCalledBy('runQuorateWorkflow')) throw outsideStep();
  return isCalledBy('runQuorateHandler') ? untracked : [];
}

/** Calls `listener` once all of the owners have ended, if any of them was dropped. */
export function whenDropped(owners: readonly Work[], listener: () => void): Cancel {
  const running = new Set(owners.filter(({ init }) => init.isRunning()));
  let isDropped = false;
  const cancels = owners.map((owner) => {
    const onEnd = (how: 'ended' | 'dropped'): void => {
      running.delete(owner);
      isDropped ||= how === 'dropped';
      if (isDropped && running.size === 0) listener();
    };
    owner.endListeners ??= new Set();
    owner.endListeners.add(onEnd);
    return () => owner.endListeners?.delete(onEnd);
  });
  return () => {
    for (const cancel of cancels) cancel();
  };
}

function outsideStep(): QuorateError {
  return new QuorateError(
    'invalid-config',
    'a workflow may call acquire() only inside a step, because a suspended run would never release the handle: move it into run.step(), or use lock()',
  );
}
