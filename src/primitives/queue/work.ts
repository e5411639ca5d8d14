/** The store operations that workers use: claim items, report progress and end an attempt. */
import { newerOf } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { type ByteString, toText } from '../byte-string.ts';
import { applyChanges, changesShape, featureOfChanges } from '../changes.ts';
import { timerKinds } from '../records/timers.ts';
import * as is from '../shape.ts';
import { type NativeView, rule, type View } from '../view.ts';
import { deadlineShape, markDeadlines } from '../workflow/deadlines.ts';
import { editJournal, failureSizeMax, type Journal } from '../workflow/journal.ts';
import { holdBack, movesMax, needsUpload, releaseHeld, wantedMark } from './backup-marks.ts';
import { releaseWithSteps } from './batch-holds.ts';
import { batchDelayMs, batchSizeMax } from './batches.ts';
import {
  forgetWorker,
  isLost,
  markLost,
  noteWorker,
  overtimeMs,
  queuesOf,
  wasCancelled,
} from './claims.ts';
import { isDerived } from './incarnation.ts';
import {
  checkLength,
  diagnosticLengthMax,
  progressLengthMax,
  resultLengthMax,
  storedError,
} from './item-texts.ts';
import { traitsOf } from './item-traits.ts';
import { KeyLayout } from './key-layout.ts';
import {
  type BackupMark,
  type ClaimRef,
  type ClaimRequest,
  claimRefShape,
  claimShape,
  failAttempt,
  featureOfClaim,
  featureOfPolicy,
  forgive,
  type Grant,
  hasAttemptsLeft,
  type Item,
  isolationOf,
  isolations,
  mayCrashAgain,
  noteCrash,
  policyShape,
  type QueueLayout,
  refundAttempt,
  rerunLimit,
  timeoutDetails,
  timeoutMessage,
  writingClaimShape,
} from './lifecycle.ts';
import { noteLostClaim } from './lost-claims.ts';
import { isTooNew, noteVersion, setAside } from './newer-code.ts';
import { openNativeQueue, openQueue } from './open-queue.ts';
import { yieldToSuccessor } from './push.ts';
import { type Claim, type RecordItem, timeoutOf, workerOf } from './queue-state.ts';
import { RecordLayout } from './record-layout.ts';
import { type ScanPosition, scanRunning, startScan } from './running-scan.ts';
import { chooseItem, type Outlook } from './suspect-claims.ts';
import { suspect, type Terms } from './suspicion.ts';
import { beginTrial, companyOf, hasTrials } from './trials.ts';
import { endStopping } from './wind-down.ts';

export interface Claimed extends Outlook {
  grants: Grant[];
  /** Items that had no attempt left, for the worker to log. */
  readonly failed: {
    readonly id: ByteString;
    readonly error: string | undefined;
    readonly isTooNew?: true;
  }[];
  /**
   * The level of `isolations` that the granted item needs or, without grants, the next item.
   */
  isolation: number;
  /** Whether the queue has no further item that may start now. */
  drained: boolean;
  /** How many of the granted items were running during a crash, and whether one runs alone. */
  reruns?: { readonly count: number; readonly isAlone: boolean };
  /** Key layout: when the first item, and the next unclaimed item, are due. */
  firstDueMs?: number | undefined;
  nextDueMs?: number | undefined;
  /** Record layout: the number of cancellations so far. */
  cancelled?: number;
  /** How many items this worker was too old for, and the last of them. */
  setAside?: { readonly count: number; readonly id: ByteString; readonly version: number };
  /** How many items this claim has held back until they are in the bucket. */
  held?: number;
  /** Set while any are held back: the `backedUp` that releases them, after an upload. */
  wanted?: BackupMark;
  /** Without grants: how much longer the batch waits to fill. */
  batchDelayMs?: number;
  /** Record layout, with grants. A member of release 0.9 leaves their groups out. */
  hasGroups?: true;
}

/** A claim takes one item of any size, or several up to this size. */
const claimBytesMax = 512 * 1024;
const batchBytesMax = 4 * 2 ** 20;
const setAsideMax = 128;

export const claimItems = rule({
  name: 'claim',
  since: 'always',
  args: claimShape,
  needs({ policy, takesTurns, longRunning, graceMs, backedUp, batch }) {
    if (batch !== undefined) return 'batches';
    if (backedUp !== undefined) return 'backup-marks';
    const ofPolicy = featureOfPolicy(policy);
    if (ofPolicy !== undefined) return ofPolicy;
    if ((longRunning ?? graceMs) !== undefined) return 'graceful-claims';
    return (policy.isWorkflow ?? takesTurns) === undefined ? undefined : 'crash-isolation';
  },
  isEssential: () => true,
  run(view, request): Claimed {
    const { batch } = request;
    const layout = batch
      ? openNativeQueue(view, 'write', request.queue, 'workBatch()')
      : openQueue(view, request.queue);
    view.requireLease(request.lease);
    if (view.native) noteWorker(view, request.lease, request.queue);
    if (layout instanceof RecordLayout && request.policy.version)
      noteVersion(layout, request.policy.version);
    const claimed: Claimed = { grants: [], failed: [], isolation: isolations.none, drained: false };
    const { backedUp } = request;
    const isReleased = !(layout instanceof RecordLayout) || releaseHeld(layout, backedUp);
    // The rest may come first. Without a mark, another worker could hold them back again and again.
    if (!isReleased && backedUp !== undefined) return claimed;
    if (!batch && layout instanceof RecordLayout) releaseWithSteps(layout, request.max);
    const inBatch: Claim[] = [];
    for (let taken = 0, bytes = 0, room = request.max; taken < request.max; taken++) {
      const { item, terms } = nextFor(layout, request, claimed);
      if (item === undefined) break;
      bytes += layout.sizeOf(item);
      if (taken > 0 && bytes > (batch ? batchBytesMax : claimBytesMax)) break;
      if (!hasAttemptsLeft(item, request.policy)) {
        if (item.error === undefined) noteCrash(item);
        layout.fail(item);
        claimed.failed.push({ id: item.id, error: storedError(item.error) });
        continue;
      }
      if (batch && layout instanceof RecordLayout) {
        const first = inBatch.length === 0 ? (item as RecordItem) : undefined;
        const delayMs = first ? batchDelayMs(layout, first, batch, request.policy) : 0;
        if (delayMs > 0) claimed.batchDelayMs = delayMs;
        room = Math.min(room, batchSizeMax(item as RecordItem, request.policy));
        if (delayMs > 0 || inBatch.length >= room) break;
      }
      const isShared = terms !== undefined || (!view.native && mayCrashAgain(item, request.policy));
      const isolation = isShared ? isolations.none : isolationOf(item);
      if (isolation > isolations.none)
        room = Math.min(room, view.native ? 1 : rerunLimit(item, request));
      const count = claimed.grants.length;
      if (count > 0 && (isolation !== claimed.isolation || count >= room)) break;
      claimed.isolation = isolation;
      if (isolation > request.isolation) break;
      item.attempts++;
      claimed.grants.push(layout.start(item, request));
      if (isShared)
        claimed.reruns = {
          count: (claimed.reruns?.count ?? 0) + 1,
          isAlone: terms?.isAlone === true,
        };
      if (layout instanceof RecordLayout) {
        const claim = (item as RecordItem).claim!;
        if (batch) inBatch.push(claim);
        if (request.graceMs !== undefined) claim.graceMs = request.graceMs;
        if (terms !== undefined)
          beginTrial(layout.view, layout.editWorker(claim.lease), claim, terms);
      }
      if (isolation > isolations.none && count + 1 >= room) break;
    }
    for (const claim of inBatch) claim.batchSize = inBatch.length;
    if (layout instanceof KeyLayout) {
      claimed.firstDueMs = layout.firstDueMs;
      claimed.nextDueMs = layout.nextDueMs;
    }
    const wanted = backedUp && layout instanceof RecordLayout && wantedMark(layout);
    if (wanted) claimed.wanted = wanted;
    return claimed;
  },
  /** Read payloads from the state only now, so that the result saved for retries stays small. */
  respond(view, { queue, backedUp }, claimed): Claimed {
    const layout = RecordLayout.of(view, queue);
    const grants = claimed.grants.map(({ id, token }): Grant => {
      const item = layout.claimed({ id, token });
      if (item === undefined) return { id, token };
      const { attempts: attempt, attemptsMax, hasSteps, trace, generation, cuts } = item;
      const blob = view.attach(layout.bodyOf(item)!);
      const leftMs = timeoutOf(item) - view.nowMs;
      return {
        id,
        token,
        details: {
          attempt,
          attemptsMax,
          blob,
          leftMs,
          hasSteps,
          trace,
          generation,
          cuts,
          group: item.group,
          formerId: item.formerId,
          isChecked: item.isChecked,
          hasStepKeys: item.hasStepKeys,
          pushedMs: item.pushedMs,
          startedMs: item.startedMs,
          mayStart: (backedUp && isDerived(id) && !needsUpload(layout.state, item)) || undefined,
          ...traitsOf(item),
        },
      };
    });
    const { cancelled } = layout.state.totals;
    return { ...claimed, grants, cancelled, ...(grants.length > 0 && { hasGroups: true }) };
  },
});

/** The next item that the worker may run. Those before it are held back or set aside, a limited number per claim. */
function nextFor(
  layout: QueueLayout,
  request: ClaimRequest,
  claimed: Claimed,
): { item: Item | undefined; terms?: Terms } {
  for (let moves = 0; ;) {
    const choice =
      request.takesTurns && layout instanceof RecordLayout
        ? chooseItem(layout, request, claimed, claimed.grants.length === 0)
        : { item: layout.next(request) };
    claimed.drained = choice.item === undefined;
    if (choice.item === undefined || !(layout instanceof RecordLayout)) return choice;
    const item = choice.item as RecordItem;
    if (item.tenant !== undefined && layout.order.isStale(layout.state, item)) {
      layout.reorder((queue, order) => order.refresh(queue, item));
      if (layout.view.isOverBudget) return { item: undefined };
      continue;
    }
    if (request.batch && item.hasSteps) {
      layout.reindex(item, { heldFor: 'steps' });
      if (++moves >= movesMax || layout.view.isOverBudget) return { item: undefined };
      continue;
    }
    if (request.backedUp !== undefined && holdBack(layout, item)) {
      claimed.held = (claimed.held ?? 0) + 1;
      if (claimed.held >= movesMax || layout.view.isOverBudget) return { item: undefined };
      continue;
    }
    if (!isTooNew(item, request.policy)) return choice;
    const count = (claimed.setAside?.count ?? 0) + 1;
    if (setAside(layout, item)) claimed.setAside = { count, id: item.id, version: item.version! };
    else claimed.failed.push({ id: item.id, error: item.error, isTooNew: true });
    if (count + claimed.failed.length >= setAsideMax || layout.view.isOverBudget)
      return { item: undefined };
  }
}

const completionShape = is.object({
  queue: is.name,
  claim: writingClaimShape,
  result: is.optional(is.text),
  changes: is.optional(changesShape),
});

/** Completes an item and commits the handler's writes. Returns false if the claim has ended. */
export const completeItem = rule({
  name: 'complete',
  since: 'always',
  args: completionShape,
  needs: ({ claim, changes }) => newerOf(featureOfClaim(claim), featureOfChanges(changes)),
  isEssential: () => true,
  run: (view, args, blobs): boolean => completeClaim(view, args, blobs),
});

/** @param onWritten called between the handler's writes and the completion */
export function completeClaim(
  view: View,
  { queue, claim, result, changes }: is.Infer<typeof completionShape>,
  blobs: readonly Uint8Array[],
  onWritten?: () => void,
): boolean {
  const layout = openQueue(view, queue);
  const item = layout.claimed(claim);
  if (item === undefined) return endStopping(layout, claim, 'returned') ?? false;
  checkLength(view, result, resultLengthMax);
  applyChanges(view, changes, blobs, true);
  onWritten?.();
  layout.complete(item, result);
  return true;
}

/** Ends an attempt that failed. Returns whether the item was dead-lettered. */
export const failItem = rule({
  name: 'fail',
  since: 'always',
  args: is.object({
    queue: is.name,
    claim: claimRefShape,
    policy: policyShape,
    error: is.text,
    stack: is.optional(is.text),
    errorDetails: is.optional(
      (json): json is string => is.text(json) && json.length <= diagnosticLengthMax,
    ),
    permanent: is.optional(is.flag),
    jitter: is.optional(is.finite),
    /** The step that threw the error. */
    step: is.optional(is.text),
    /** The error that `run.invoke()` throws in the items that wait for this one, as JSON. */
    failure: is.optional(is.text),
    deadlines: is.optional(is.list(deadlineShape)),
  }),
  needs({ policy, step, failure, deadlines, errorDetails }) {
    const ofPolicy = featureOfPolicy(policy);
    if (ofPolicy !== undefined) return ofPolicy;
    const added = policy.isWorkflow ?? step ?? failure ?? deadlines ?? errorDetails;
    return added === undefined ? undefined : 'workflows';
  },
  isEssential: () => true,
  run(view, args): boolean {
    const layout = openQueue(view, args.queue);
    const item = layout.claimed(args.claim) as RecordItem | undefined;
    if (item === undefined) return endStopping(layout, args.claim, 'stopped') ?? false;
    if (args.failure === undefined) {
      const hasFailed = failAttempt(layout, item, args.policy, args);
      yieldToSuccessor(layout, item);
      return hasFailed;
    }
    checkLength(view, args.failure, failureSizeMax);
    if (args.deadlines !== undefined && layout instanceof RecordLayout)
      markDeadlines(layout, item, args.deadlines);
    item.failure = args.failure;
    item.failedStep = storedError(args.step);
    const hasFailed = failAttempt(layout, item, args.policy, args);
    item.failure = undefined;
    if (!hasFailed) item.failedStep = undefined;
    yieldToSuccessor(layout, item);
    return hasFailed;
  },
});

/** Returns an item to the queue without using an attempt. */
export const releaseItem = rule({
  name: 'release',
  since: 'always',
  args: is.object({ queue: is.name, claim: claimRefShape, delayMs: is.duration }),
  isEssential: () => true,
  run(view, { queue, claim, delayMs }): null {
    const layout = openQueue(view, queue);
    const item = layout.claimed(claim);
    if (item === undefined) return endStopping(layout, claim, 'stopped');
    refundAttempt(item);
    if (delayMs > 0) item.crashes = undefined;
    layout.requeueInTurn(item, delayMs);
    yieldToSuccessor(layout, item as RecordItem);
    return null;
  },
});

export const reportProgress = rule({
  name: 'progress',
  since: 'always',
  args: is.object({ queue: is.name, claim: claimRefShape, progress: is.optional(is.text) }),
  // Without a `progress` field, this is the worker renewing its claim. A handler's `progress()`
  // always sets the field, even to undefined.
  isEssential: (args) => !Object.hasOwn(args, 'progress'),
  run(view, { queue, claim, progress }): null {
    const layout = openNativeQueue(view, 'write', queue, 'run.progress()');
    const item = requireClaim(layout, claim);
    checkLength(view, progress, progressLengthMax);
    item.progress = progress ?? item.progress;
    layout.renew(item);
    return null;
  },
});

/** Keeps a claim for at least this long, whatever its visibility timeout. */
export const extendClaim = rule({
  name: 'extend',
  since: 'extended-claims',
  args: is.object({ queue: is.name, claim: claimRefShape, durationMs: is.duration }),
  isEssential: () => true,
  run(view, { queue, claim: ref, durationMs }): null {
    const layout = openNativeQueue(view, 'write', queue, 'workflows');
    const item = requireClaim(layout, ref);
    const claim = item.claim!;
    layout.touch(item);
    claim.heldUntilMs = Math.max(claim.heldUntilMs ?? 0, view.nowMs + durationMs);
    return null;
  },
});

/** @throws QuorateError `lock-lost` */
export function requireClaim(layout: RecordLayout, claim: ClaimRef): RecordItem {
  const item = layout.claimed(claim);
  if (item !== undefined) return item;
  throw new QuorateError(
    'lock-lost',
    `this worker no longer holds item "${toText(claim.id)}": it was cancelled, timed out or lost with the session`,
    { details: { cancelled: wasCancelled(layout, claim) } },
  );
}

/** A delay, a sleep or a visibility timeout has ended. */
export function onItemTimer(view: NativeView, subject: ByteString): void {
  const [queue, ...id] = subject.split('/');
  const layout = RecordLayout.of(view, queue!);
  // Release 0.3 could migrate an item whose id has a slash.
  const item = layout.unfinished(view.has('checked-item-ids') ? id.join('/') : id[0]!)!;
  // Release 0.3 could overwrite an item with another of the same id, which left its timer behind.
  if (item === undefined && view.has('checked-item-ids')) return;
  // The next claim decides whether it has waited too long.
  if (item.isSetAside) return layout.reindex(item, {});
  if (item.claim === undefined) return layout.wakeWithNewTurn(item);
  if (isLost(layout.state, item.claim)) return requeueLost(layout, item);
  const leftMs = overtimeMs(view, item);
  if (leftMs > 0) return layout.timeOutIn(item, leftMs);
  const { policy } = item.claim;
  const errorDetails = view.has('error-details') ? timeoutDetails : undefined;
  failAttempt(layout, item, policy, { error: timeoutMessage(policy), errorDetails });
  yieldToSuccessor(layout, item);
}

/** Returns the items of an expired or revoked session to their queues. */
export function onSessionEnd(view: NativeView, lease: string): void {
  forgetWorker(view, lease);
  const hadSuspects = view.has('crash-trials') && hasTrials(view, lease);
  for (const queue of queuesOf(view, lease)) {
    const layout = RecordLayout.of(view, queue);
    if (hadSuspects) layout.editWorker(lease).hadSuspects = true;
    const rest = scanRunning(layout, timerKinds.lostScan, startScan(view), (item) => {
      if (item.claim!.lease === lease) requeueLost(layout, item);
    });
    if (rest !== undefined) markLost(view, queue, lease);
  }
}

/** Continues to requeue the items of ended sessions. */
export function onLostScanTimer(layout: RecordLayout, from: ScanPosition): void {
  if (layout.state.workers.every(({ lostToken }) => lostToken === undefined)) return;
  scanRunning(layout, timerKinds.lostScan, from, (item) => {
    if (isLost(layout.state, item.claim!)) requeueLost(layout, item);
  });
}

function requeueLost(layout: RecordLayout, item: RecordItem): void {
  const { view } = layout;
  const claim = item.claim!;
  const { attempts } = item;
  const lost = claim.policy.isWorkflow ? noteLostRun(layout, item) : undefined;
  if (item.attempts === attempts && forgive(item, claim.policy.crashes)) refundAttempt(item);
  noteCrash(item);
  if (view.has('crash-trials')) {
    const company = companyOf(view, workerOf(layout.state, claim.lease)!, claim);
    if (suspect(item, company, view.nowMs) && lost !== undefined) lost.isExcused = true;
  }
  layout.requeueInTurn(item, 0);
  if (view.has('lost-claim-reports')) noteLostClaim(layout, item, claim);
}

/**
 * Records a crash in the item's journal. The next run counts it against the step that was running.
 * It uses an attempt of the item only if it follows another crash with no progress in between (see
 * `noteProgress`).
 */
function noteLostRun(layout: RecordLayout, item: RecordItem): Journal['lost'] {
  const journal = editJournal(layout, item);
  if (journal.lost?.isSettled !== false) refundAttempt(item);
  journal.lost = { token: item.claim!.token, isSettled: false };
  return journal.lost;
}
