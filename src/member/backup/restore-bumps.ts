/**
 * How far a restore raises revisions and terms, so that fencing tokens keep growing.
 *
 * The data does not show which tokens were issued after it was saved, perhaps by an earlier restore of
 * any backup. So the new values follow the clock, at a rate that no cluster reaches.
 */

import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';

/** Each restore raises the revision by at least this much, which is how running clients notice it. */
export const revisionsPerRestore = 1e10;
/** The same for each group's term. */
export const termsPerRestore = 1e6;

/** The clock counts one restore per hour from here, which reaches 2^53 after a century. */
const epochMs = Date.UTC(2026, 0);
const revisionsPerMs = revisionsPerRestore / 3_600_000;
/** Covers the recoveries from a bucket that may have followed the backup within hours. */
const margin = 10 * revisionsPerRestore;
const bumpMax = 4e15;

export function spansRestore(revision: number, other: number): boolean {
  return Math.abs(other - revision) >= revisionsPerRestore / 2;
}

/** Options of a restore. All members of the new cluster must use the same. */
export interface RestoreBumps {
  /**
   * Added to the store's revision, from which fencing tokens come. A store with several `peers` needs it,
   * because they cannot each go by their own clock: the error names the value to pass. Default 0.
   */
  readonly bumpRevision?: number;
  /** @hidden The history is always dropped. Default true. */
  readonly markCompacted?: boolean;
  /** @hidden Added to what each term is raised by anyway. Default 0. */
  readonly bumpTerm?: number;
}

/** How a restore treats a store. All members of the new cluster must use the same. */
export interface StoreChanges {
  /**
   * Resumes at the time of the backup, so that keys which have expired since can be read. Use it to
   * retrieve old data. Default false: the time since the backup counts towards TTLs and delays.
   */
  readonly keepTime?: boolean | undefined;
  /** Turns access control off, and keeps the users and roles. Default false. */
  readonly withoutAuth?: boolean | undefined;
}

/** Adds `by` to a number, and goes on to `floor` if that is higher. */
export interface Raise {
  readonly by: number;
  readonly floor: number;
}

export interface Raises {
  readonly revision: Raise;
  readonly term: Raise;
}

/** @throws QuorateError `invalid-config` if the result would leave no room to count on */
export function raised(value: number, { by, floor }: Raise): number {
  const result = Math.max(value + by, floor);
  if (result < Number.MAX_SAFE_INTEGER - margin) return result;
  const text = `the restore would raise a fencing token to ${result}, which is too high: check the clock, and lower \`bumpRevision\``;
  throw new QuorateError('invalid-config', text);
}

/** For recoveries from a bucket, whose record counts them. */
export function raisesByCount(restores: number): Raises {
  return {
    revision: { by: restores * revisionsPerRestore, floor: 0 },
    term: { by: restores * termsPerRestore, floor: 0 },
  };
}

/**
 * For data that was saved at `savedMs`. Members that restore together pass no `nowMs`.
 * @throws QuorateError `invalid-config`
 */
export function raisesByClock(
  { savedMs, nowMs }: { readonly savedMs: number; readonly nowMs?: number | undefined },
  { bumpRevision = 0, bumpTerm = 0, markCompacted = true }: RestoreBumps = {},
): Raises {
  checkBump('bumpRevision', bumpRevision);
  checkBump('bumpTerm', bumpTerm);
  if (!markCompacted) throw wrongValue('markCompacted', markCompacted, 'left out');
  const by = margin + bumpRevision + revisionsSince(savedMs, nowMs ?? 0);
  const floor =
    nowMs === undefined
      ? revisionsSince(epochMs, savedMs) + bumpRevision
      : revisionsSince(epochMs, nowMs);
  const inTerms = (revisions: number) =>
    Math.floor(revisions / (revisionsPerRestore / termsPerRestore));
  return { revision: { by, floor }, term: { by: inTerms(by) + bumpTerm, floor: inTerms(floor) } };
}

/** The revisions that the clock counts between two times. */
export function revisionsSince(fromMs: number, toMs: number): number {
  const elapsedMs = toMs - Math.max(fromMs || 0, epochMs);
  return elapsedMs > 0 ? Math.ceil(elapsedMs * revisionsPerMs) : 0;
}

function checkBump(name: string, value: number): void {
  if (Number.isInteger(value) && value >= 0 && value <= bumpMax) return;
  throw wrongValue(name, value, `an integer from 0 to ${bumpMax}`);
}
