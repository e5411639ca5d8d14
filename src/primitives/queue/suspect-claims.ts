/** Which item a claim gets while suspects (items that were running during a crash) wait or run. */
import { type ClaimRequest, hasAttemptsLeft, isolationOf, refundAttempt } from './lifecycle.ts';
import { isTooNew } from './newer-code.ts';
import { type RecordItem, workerOf } from './queue-state.ts';
import type { RecordLayout } from './record-layout.ts';
import { takeTurn } from './suspect-turns.ts';
import { isolateNextStart, isolationMs, type Terms, termsOf } from './suspicion.ts';
import { endIsolation, endTrial, hasRoomFor, isIsolated } from './trials.ts';

/** What a worker should wait for when it gets no item. */
export interface Outlook {
  /**
   * Set if suspects wait or restrict the worker. For a worker of release 0.4, it is how strictly
   * the first one must run alone, as one of `isolations`.
   */
  suspects?: number | undefined;
  /** The worker gets no regular items for now, so that an item can run alone. */
  heldBack?: boolean;
}

export interface Choice {
  readonly item: RecordItem | undefined;
  /** Set if the item is a suspect that runs on these terms. */
  readonly terms?: Terms;
}

/** @param isFirst the claim has been granted no item yet */
export function chooseItem(
  layout: RecordLayout,
  request: ClaimRequest,
  outlook: Outlook,
  isFirst: boolean,
): Choice {
  const { view, name, state } = layout;
  const { lease, policy, longRunning } = request;
  const suspect = layout.firstSuspect(longRunning !== undefined, policy.version);
  const regular = { item: layout.nextRegular(policy.version) };
  const worker = workerOf(state, lease);
  if (isIsolated(view, worker)) {
    outlook.suspects = 1;
    if (worker?.sole?.isSpare) return regular;
    outlook.heldBack = regular.item !== undefined;
    return { item: undefined };
  }
  if (suspect === undefined || state.settings.paused) return regular;
  if (isTooNew(regular.item, policy)) return regular;
  if (isTooNew(suspect, policy) || !hasAttemptsLeft(suspect, policy)) return { item: suspect };
  // Release 0.4 runs every suspect alone, and its workers enforce that themselves.
  const terms = longRunning === undefined ? undefined : termsOf(suspect, policy, view.nowMs);
  outlook.suspects = terms === undefined ? isolationOf(suspect) : 1;
  if (terms !== undefined && !hasRoomFor(view, lease, terms)) return regular;
  if (terms?.isAlone === false)
    return layout.mayStart(suspect) ? { item: suspect, terms } : regular;
  if (!isFirst) return regular;
  const turn = takeTurn(view, name, state, {
    lease,
    isIdle:
      longRunning === undefined
        ? request.isolation >= outlook.suspects
        : (worker?.running ?? 0) <= (terms?.isStrict ? 0 : longRunning),
    mayStart: layout.mayStart(suspect),
    hasRegular: regular.item !== undefined,
    mayShare: !suspect.suspicion?.excuses,
    isolationMs: terms === undefined ? Number.POSITIVE_INFINITY : isolationMs,
  });
  outlook.heldBack = turn === 'wait';
  if (turn === 'wait') return { item: undefined };
  if (turn === 'regular') return regular;
  return { item: suspect, ...(terms && { terms: { ...terms, isSpare: turn === 'spare' } }) };
}

/** A running item has recorded a step, so it got past the point at which it may have crashed. */
export function clearSuspicion(layout: RecordLayout, item: RecordItem): void {
  const { view } = layout;
  if (item.crashes === undefined || !view.has('crash-trials')) return;
  const claim = item.claim!;
  layout.touch(item);
  item.crashes = undefined;
  item.suspicion = undefined;
  // A neighbour's crash must still not use up a last attempt.
  if (claim.trial?.isAlone) endIsolation(view, claim);
  else if (claim.trial !== undefined) endTrial(view, layout.editWorker(claim.lease), claim);
}

/**
 * Call it when a crash has left a step with one attempt. Unless the item runs alone already, this
 * ends its claim, so that it starts again alone, and returns true.
 */
export function leavesToRunAlone(layout: RecordLayout, item: RecordItem): boolean {
  const { trial, graceMs } = item.claim!;
  // The claims of a worker of release 0.4 have no grace period, and it runs every suspect alone.
  if (trial?.isAlone || graceMs === undefined) return false;
  refundAttempt(item);
  isolateNextStart(item);
  layout.requeueInTurn(item, 0);
  return true;
}
