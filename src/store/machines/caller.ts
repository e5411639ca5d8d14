/** Finds the handler that is calling a command. */
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import type { KeyKeeper, Work } from '../runtime/work.ts';
import type { IdempotencyKey } from './idempotency.ts';

/**
 * Makes the calling work a holder of the key. A step's own success does not end the key, because a retry of
 * the run can start from that step.
 * @returns whether the caller is running work, whose commands may use the margin of a full store
 */
export function noteCaller(
  core: Core,
  machine: KeyKeeper,
  key: IdempotencyKey | undefined,
): boolean {
  const { work } = handlerContext.current;
  if (key === undefined) return work?.isRunning === true;
  const holders = holdersOf(core, work, key.text);
  if (key.ttlMs === undefined)
    for (const holder of holders) {
      key.holders.push(holder.init.name);
      holder.keepers ??= new Set();
      holder.keepers.add(machine);
    }
  return holders.some(({ isRunning }) => isRunning);
}

/** A pool or a batcher makes a job's call outside that job's context, so a key also belongs to the job that it names. */
function holdersOf(core: Core, caller: Work | undefined, key: string): Work[] {
  const holders = new Set<Work>();
  for (const work of [caller, caller?.job]) if (work?.mayRepeatCall) holders.add(work);
  if (caller !== undefined && names(key, caller.job)) holders.add(caller.job);
  else for (const job of core.work.filter((each) => names(key, each))) holders.add(job);
  return [...holders];
}

const isAlphanumeric = (character = ''): boolean => /[a-z\d]/i.test(character);

/** The id must be a whole word, or the job `1` would hold most keys of the requests that it runs beside. */
function names(key: string, { init: { id }, stepPrefix, hasSucceeded }: Work): boolean {
  if (id === undefined || hasSucceeded) return false;
  for (let at = key.indexOf(id); at >= 0; at = key.indexOf(id, at + 1))
    if (!isAlphanumeric(key[at - 1]) && !isAlphanumeric(key[at + id.length])) return true;
  return stepPrefix !== undefined && key.includes(stepPrefix);
}

/** A workflow's code outside steps runs again on every resume, so its next durable call fails the run. */
export function noteUnkeyedCommand(command: string): void {
  const { work, call } = handlerContext.current;
  if (work?.init.isWorkflow && work.isRunning && call?.step === undefined)
    work.repeatedCommand ??= command;
}
