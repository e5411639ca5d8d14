/**
 * How cautiously a suspect (an item that was running during a crash) runs again. Most crashes have
 * an outside cause, so suspects first rerun all at once, and then in halves. A last attempt runs
 * alone, and a crash uses it up only if it stayed alone: an item that crashes its process cannot
 * dead-letter a neighbour. The stored layout must stay compatible.
 */
import { hasAttemptsLeft, type RetryPolicy, refundAttempt } from './lifecycle.ts';
import type { RecordItem, Suspicion } from './queue-state.ts';

/** The conditions under which a suspect runs. */
export interface Terms {
  readonly limit: number;
  /** Its session runs no other item of the queue. */
  readonly isAlone: boolean;
  /** Another crash would dead-letter it. */
  readonly isLast: boolean;
  /** After this time, it restricts no other item. */
  readonly durationMs: number;
}

/** What a suspect's session was running when it ended. */
export interface Company {
  /** The most suspects that ran at once. */
  readonly peak: number;
  /** It was a last attempt, and other items may have caused the crash. */
  readonly isExcused: boolean;
}

/** How long a suspect restricts other items, and how long a running item delays a last attempt. */
export const isolationMs = 300_000;
const overrunsMax = 16;
const noLimit = 2 ** 31;

export function termsOf(item: RecordItem, policy: RetryPolicy): Terms {
  const { limit, overruns, isStepsLast = false } = suspicionOf(item);
  const isLast = item.attempts + 1 >= (item.attemptsMax ?? policy.attempts);
  // A workflow's first crash used no attempt, so it says nothing about how close the item is to failing.
  const isAlone = isStepsLast || (isLast && !(policy.isWorkflow && item.crashes === 1));
  return { limit: isAlone ? 1 : limit, isAlone, isLast, durationMs: isolationMs * 2 ** overruns };
}

/** Call it for a running item after `noteCrash`. */
export function suspect(item: RecordItem, company: Company, nowMs: number): void {
  const { policy } = item.claim!;
  const isFirst = item.crashes === 1;
  let { limit, overruns } = isFirst ? { limit: noLimit, overruns: 0 } : suspicionOf(item);
  if (!isFirst) limit = Math.ceil(Math.min(limit, company.peak) / 2);
  if (company.isExcused && !hasAttemptsLeft(item, policy)) {
    refundAttempt(item);
    // Doubling its isolation eventually convicts an item that takes long to crash.
    if (nowMs - item.startedMs! >= isolationMs * 2 ** overruns)
      overruns = Math.min(overruns + 1, overrunsMax);
  }
  setSuspicion(item, policy, { limit, overruns });
}

/** Makes the next start of a running suspect run alone. */
export function isolateNextStart(item: RecordItem): void {
  setSuspicion(item, item.claim!.policy, { ...suspicionOf(item), isStepsLast: true });
}

function setSuspicion(item: RecordItem, policy: RetryPolicy, given: Omit<Suspicion, 'rank'>): void {
  item.suspicion = { ...given, rank: 0 };
  if (!hasAttemptsLeft(item, policy)) return;
  const rank = termsOf(item, policy).isAlone
    ? noLimit + given.overruns + 1
    : noLimit - given.limit + 1;
  item.suspicion = { ...given, rank };
}

/** Releases up to 0.4 stored only the number of crashes. */
function suspicionOf({ suspicion, crashes }: RecordItem): Omit<Suspicion, 'rank'> {
  return suspicion ?? { limit: crashes === 1 ? noLimit : 1, overruns: 0 };
}
