/**
 * How cautiously a suspect (an item that was running during a crash) runs again. Most crashes have
 * an outside cause, so suspects first rerun all at once, and then in halves. A last attempt runs
 * alone, and a crash uses it up only if it stayed alone: an item that crashes its process cannot
 * dead-letter a neighbour. The stored layout must stay compatible.
 */
import { hasAttemptsLeft, mayForgive, type RetryPolicy, refundAttempt } from './lifecycle.ts';
import type { RecordItem, Suspicion } from './queue-state.ts';

/** The conditions under which a suspect runs. */
export interface Terms {
  readonly limit: number;
  /** Its session runs no other item of the queue. */
  readonly isAlone: boolean;
  /** Its worker was only idle, so a regular item may join it. That excuses a crash. */
  readonly isSpare?: boolean;
  /** It has crashed beside long-running items, so it does not start beside them again. */
  readonly isStrict: boolean;
  /** After this time, it restricts no other item. */
  readonly durationMs: number;
}

/** What an item's session was running when it ended. */
export interface Company {
  /** The most suspects that ran at once. */
  readonly peak: number;
  /** Another item may have caused the crash, and this one or that one was a suspect already. */
  readonly hadCompany: boolean;
}

/** How long a suspect restricts other items. */
export const isolationMs = 300_000;
/** How long a last attempt waits for a regular item, and a strict one for any. Some items never end. */
export const strictMs = 3_600_000;
const overrunsMax = 16;
const excusesMax = 3;
const noLimit = 2 ** 31;

/** @param nowMs while the item waits */
export function termsOf(item: RecordItem, policy: RetryPolicy, nowMs: number): Terms {
  const { limit, overruns, excuses } = suspicionOf(item);
  const isAlone = mustRunAlone(item, policy);
  return {
    limit: isAlone ? 1 : limit,
    isAlone,
    isStrict: isAlone && excuses > 0 && nowMs - item.sinceMs < strictMs,
    durationMs: isolationMs * 2 ** overruns,
  };
}

function mustRunAlone(item: RecordItem, policy: RetryPolicy): boolean {
  if (item.suspicion?.isStepsLast) return true;
  if (mayForgive(item, policy.crashes)) return false;
  // A workflow's first crash used no attempt, so it says nothing about how close the item is to failing.
  if (policy.isWorkflow && item.crashes === 1) return false;
  return item.attempts + 1 >= (item.attemptsMax ?? policy.attempts);
}

/**
 * Call it for a running item after `noteCrash`. Returns whether the crash is excused: it must not
 * use a last attempt, of the item or of a step.
 */
export function suspect(item: RecordItem, company: Company, nowMs: number): boolean {
  const { policy, trial } = item.claim!;
  if (item.crashes === 1) item.suspicion = undefined;
  let { limit, overruns, excuses } = suspicionOf(item);
  if (item.crashes !== 1) limit = Math.ceil(Math.min(limit, company.peak) / 2);
  if (company.hadCompany && trial?.isAlone) {
    // Doubling its isolation eventually convicts an item that takes long to crash.
    if (nowMs - item.startedMs! >= isolationMs * 2 ** overruns)
      overruns = Math.min(overruns + 1, overrunsMax);
    else excuses++;
  }
  const isExcused = company.hadCompany && excuses <= excusesMax;
  // With one attempt, a plain handler must not run twice.
  const mayRepeat =
    policy.isWorkflow || Boolean(policy.crashes) || (item.attemptsMax ?? policy.attempts) > 1;
  if (isExcused && mayRepeat && !hasAttemptsLeft(item, policy)) refundAttempt(item);
  setSuspicion(item, policy, { limit, overruns, excuses });
  return isExcused;
}

/** Makes the next start of a running item run alone. */
export function isolateNextStart(item: RecordItem): void {
  item.crashes ??= 1;
  setSuspicion(item, item.claim!.policy, { ...suspicionOf(item), isStepsLast: true });
}

function setSuspicion(item: RecordItem, policy: RetryPolicy, given: Omit<Suspicion, 'rank'>): void {
  item.suspicion = { ...given, rank: 0 };
  if (!hasAttemptsLeft(item, policy)) return;
  const rank = mustRunAlone(item, policy)
    ? noLimit + given.overruns + 1
    : noLimit - given.limit + 1;
  item.suspicion = { ...given, rank };
}

/** Releases up to 0.4 stored only the number of crashes. */
function suspicionOf({ suspicion, crashes }: RecordItem): Omit<Suspicion, 'rank'> {
  return suspicion ?? { limit: crashes === 1 ? noLimit : 1, overruns: 0, excuses: 0 };
}
