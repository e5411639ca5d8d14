/** Finds the handler or step that is calling a command. */
import type { Core } from '../runtime/core.ts';
import { type KeyKeeper, runningWork, type Work } from '../runtime/running-work.ts';
import { callContexts } from '../workflows/call-context.ts';
import type { IdempotencyKey } from './idempotency.ts';

/**
 * Makes the caller the holder of a key that contains its id.
 * @returns whether the caller is running work, whose commands may use the margin of a full store
 */
export function noteCaller(
  core: Core,
  machine: KeyKeeper,
  key: IdempotencyKey | undefined,
): boolean {
  const step = callContexts.current?.step?.work;
  const handler = runningWork.current;
  if (key === undefined) return isRunning(step) || isRunning(handler);
  // A step's id contains that of its job, so the step goes first.
  const work =
    [step, step?.init.job, handler].find((each) => each?.needs(key.text)) ??
    runningWork.findUntracked(core.work, key.text);
  if (work !== undefined && key.ttlMs === undefined) {
    const { name, job } = work.init;
    key.holder = job === undefined ? [name!] : [job.init.name!, name!];
    work.keepers ??= new Set();
    work.keepers.add(machine);
  }
  return isRunning(step) || isRunning(handler) || isRunning(work);
}

/** An async context outlives its handler, as in a timer that the handler has started. */
const isRunning = (work: Work | undefined): boolean => work?.init.isRunning() === true;
