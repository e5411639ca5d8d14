/**
 * The lifecycle of a queue item: when an attempt counts, how long a retry waits and when an item is
 * dead-lettered. Both storage layouts follow these rules; they differ only in where items are
 * stored.
 */

import type { RuleBehaviour } from '../../base/behaviours.ts';
import type { ByteString } from '../byte-string.ts';
import * as is from '../shape.ts';
import type { View } from '../view.ts';
import { storedError } from './item-texts.ts';
import { backoffShape, type Traits, versionShape } from './item-traits.ts';

export const itemStates = [
  'waiting',
  'delayed',
  'running',
  'sleeping',
  'completed',
  'failed',
  'cancelled',
] as const;

/** The state of a queue item. */
export type ItemState = (typeof itemStates)[number];

export const policyShape = is.object({
  attempts: is.count,
  retryMs: is.duration,
  visibilityMs: is.duration,
  isWorkflow: is.optional(is.flag),
  /** The version of the worker's code. */
  version: is.optional(versionShape),
  /** How many crashes of an item use no attempt. */
  crashes: is.optional(is.count),
  backoff: is.optional(backoffShape),
  /** Which options the worker has left at their defaults, as `unsetBits`. Workers of release 0.8 leave it out. */
  unset: is.optional(is.between(0, 7)),
});
export type RetryPolicy = is.Infer<typeof policyShape>;

export function featureOfPolicy({
  version,
  crashes,
  backoff,
  unset,
}: RetryPolicy): RuleBehaviour | undefined {
  if (unset !== undefined) return 'producer-retries';
  return (version ?? crashes ?? backoff) === undefined ? undefined : 'retry-policies';
}

export interface Item extends Traits {
  readonly id: ByteString;
  /** Attempts that have started. */
  attempts: number;
  /** Consecutive attempts that ended because the worker's session was lost, as in a crash. */
  crashes?: number | undefined;
  /** The crashes that used no attempt. */
  forgiven?: number | undefined;
  error?: string | undefined;
  stack?: string | undefined;
  /** JSON: the error's name, `code`, `cause` and `errors`. */
  errorDetails?: string | undefined;
  /** Overrides the attempts of the worker's policy. */
  attemptsMax?: number | undefined;
}

/** An item that a worker now holds. */
export interface Grant {
  readonly id: ByteString;
  /** The fencing token. 0 means that the token is the revision at which the claim commits. */
  readonly token: number;
  /**
   * Only in the key layout: the worker key, which is the fence, and the last segment of the item's
   * key.
   */
  readonly key?: ByteString;
  readonly place?: ByteString;
  /** Absent if the claim ended before the response was built. */
  readonly details?: GrantDetails;
}

export interface GrantDetails extends Readonly<Traits> {
  readonly cuts?: number | undefined;
  /** The worker sets null if it is unknown. */
  readonly group?: ByteString | null | undefined;
  /** See `RecordItem`. */
  readonly formerId?: ByteString | undefined;
  readonly isChecked?: true | undefined;
  readonly hasStepKeys?: boolean | undefined;
  /** The cluster times of the log entries that pushed and claimed it. */
  readonly pushedMs?: number | undefined;
  readonly startedMs?: number | undefined;
  /** It need not wait for the bucket after the claim. */
  readonly mayStart?: true | undefined;
  readonly attempt: number;
  readonly attemptsMax?: number | undefined;
  /** The index of the attached payload. */
  readonly blob: number;
  /** The rest of the visibility timeout. */
  readonly leftMs: number;
  readonly hasSteps?: boolean | undefined;
  readonly generation?: string | undefined;
  readonly trace?: string | undefined;
}

/**
 * How far an item that may crash its worker is isolated from other items. The numbers are part of
 * the claim command, and higher means stricter.
 */
export const isolations = {
  none: 0,
  /** The item runs alone in its worker. */
  worker: 1,
  /** The item also never overlaps with isolated items of other queues in the same process. */
  process: 2,
} as const;

/** Stands for the pushes before a cluster time, and those at that time up to a sequence number of their queue. */
const backupMarkShape = is.object({ timeMs: is.count, sequence: is.count });
export type BackupMark = is.Infer<typeof backupMarkShape>;

export const batchShape = is.object({ size: is.between(1, 1_000), waitMs: is.duration });
export type BatchRequest = is.Infer<typeof batchShape>;

export const claimShape = is.object({
  queue: is.name,
  lease: is.lease,
  by: is.text,
  max: is.between(1, 1_000),
  policy: policyShape,
  /** The strictest of {@link isolations} under which the worker can run an item now. */
  isolation: is.between(isolations.none, isolations.process),
  /**
   * The worker alternates between regular items and suspects (items that were running during a
   * crash). Otherwise suspects go first.
   */
  takesTurns: is.optional(is.flag),
  /**
   * How many of the worker's items no longer delay a last attempt. If given, the store decides how
   * suspects run (see `suspicion.ts`), and `isolation` does not apply.
   */
  longRunning: is.optional(is.count),
  /**
   * How long after their visibility timeout the store ends these claims. Meanwhile a live worker
   * reports the timeout itself, and the session of any other expires, which counts as a crash.
   */
  graceMs: is.optional(is.duration),
  /** The key layout skips items that were due before this time. */
  fromMs: is.optional(is.count),
  /** What the worker knows to be in the bucket. Without it, no item waits. See `backup-marks.ts`. */
  backedUp: is.optional(backupMarkShape),
  /** The items are for one call of a handler. See `batches.ts`. */
  batch: is.optional(batchShape),
});
export type ClaimRequest = is.Infer<typeof claimShape>;

const claimRefFields = {
  id: is.name,
  key: is.optional(is.key),
  token: is.count,
  place: is.optional(is.name),
};
export const claimRefShape = is.object(claimRefFields);
/** For the commands that must follow the claim's output. With more `appends` than the store has, it has ended. */
export const writingClaimShape = is.object({ ...claimRefFields, appends: is.optional(is.count) });
export type ClaimRef = is.Infer<typeof writingClaimShape>;

export const featureOfClaim = ({ appends }: ClaimRef): RuleBehaviour | undefined =>
  appends === undefined ? undefined : 'output';

/** Where a queue keeps its items. Items that it returns may be modified before they are passed back. */
export interface QueueLayout<Stored extends Item = Item> {
  readonly view: View;
  /** The item that should start next, if any may start now. */
  next(request: ClaimRequest): Stored | undefined;
  sizeOf(item: Stored): number;
  start(item: Stored, request: ClaimRequest): Grant;
  /** The item, if the claim is still valid. */
  claimed(claim: ClaimRef): Stored | undefined;
  requeueInTurn(item: Stored, delayMs: number): void;
  /** @param result JSON */
  complete(item: Stored, result: string | undefined): void;
  fail(item: Stored): void;
  failed(id: ByteString): Stored | undefined;
  remove(item: Stored): void;
}

export interface Failure {
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  readonly errorDetails?: string | undefined;
  /** Skips the remaining attempts. */
  readonly permanent?: boolean | undefined;
  /**
   * The share of the backoff to skip, drawn by the worker because store operations must be
   * deterministic.
   */
  readonly jitter?: number | undefined;
}

export const crashMessage = 'the worker process died or lost its session while running this item';
export const timeoutDetails = '{"name":"QuorateError","code":"timeout"}';
export const mismatchDetails = '{"name":"QuorateError","code":"workflow-mismatch"}';
export const backoffMsMax = 3_600_000;

const expiryText = 'took this item within versionTimeoutMs';

export function expiryMessage(need: string): string {
  return `no worker that ${need} ${expiryText}: deploy that code, and retry the item`;
}

/** For a failed item: the work itself has not failed, and a retry continues it once that code is deployed. */
export function needsOtherCode({ errorDetails }: Item): boolean {
  return errorDetails?.includes('"code":"workflow-mismatch"') === true;
}

/** For a failed item: it, or a child, has waited too long for newer code. Release 0.6 stored only the text. */
export function hasFailedByWaiting(item: Item): boolean {
  return needsOtherCode(item) && item.error?.includes(expiryText) === true;
}

/** An item that was running during a crash may have caused it, so each crash isolates it further. */
export function isolationOf({ crashes = 0 }: Item): number {
  return Math.min(crashes, isolations.process);
}

/**
 * In the key layout: how many items that have crashed may start together with this one. Each further
 * crash halves that, and a last attempt runs alone.
 */
export function rerunLimit(item: Item, { policy, max }: ClaimRequest): number {
  const { crashes = 1, attempts, attemptsMax = policy.attempts } = item;
  return attempts + 1 < attemptsMax ? Math.ceil(max / (1 << Math.min(crashes - 1, 30))) : 1;
}

/** Whether the item has crashed only once, and a second crash would not dead-letter it. */
export function mayCrashAgain(item: Item, policy: RetryPolicy): boolean {
  return item.crashes === 1 && item.attempts + 1 < (item.attemptsMax ?? policy.attempts);
}

export function hasAttemptsLeft(item: Item, policy: RetryPolicy): boolean {
  return item.attempts < (item.attemptsMax ?? policy.attempts);
}

/** Replaces the item's last failure, or clears it if `failure` is undefined. */
export function setFailure(item: Item, failure?: Failure): void {
  item.error = storedError(failure?.error);
  item.stack = storedError(failure?.stack);
  // Assign only on a change, so that most items never get the field.
  if (item.errorDetails !== failure?.errorDetails) item.errorDetails = failure?.errorDetails;
}

/** Records that the handler threw or timed out. Returns whether the item was dead-lettered. */
export function failAttempt(
  layout: QueueLayout,
  item: Item,
  policy: RetryPolicy,
  failure: Failure,
): boolean {
  const { permanent = false, jitter = 0 } = failure;
  setFailure(item, failure);
  item.crashes = undefined;
  if (permanent || !hasAttemptsLeft(item, policy)) {
    layout.fail(item);
    return true;
  }
  const { retryMs = policy.retryMs, backoff = policy.backoff } = item;
  layout.requeueInTurn(
    item,
    backoffMsOf(layout.view, retryMs, backoff === 'fixed' ? 1 : item.attempts, jitter),
  );
  return false;
}

/** Not `backoffAfter`: a migrated item can have 0 attempts, and replay needs the same result for it. */
export function backoffMsOf(
  view: Pick<View, 'has'>,
  retryMs: number,
  attempts: number,
  jitter = 0,
): number {
  const capMs = view.has('long-backoffs') ? Math.max(backoffMsMax, retryMs) : backoffMsMax;
  const backoffMs = Math.min(retryMs * (1 << Math.min(attempts - 1, 30)), capMs);
  return Math.ceil(backoffMs * (1 - Math.min(Math.max(jitter, 0), 1)));
}

/** Records that the worker's session ended. The next claim retries the item or dead-letters it. */
export function noteCrash(item: Item): void {
  item.crashes = (item.crashes ?? 0) + 1;
  setFailure(item, { error: crashMessage });
}

/** Whether the next crash of an item or step uses no attempt. */
export function mayForgive({ forgiven = 0 }: Pick<Item, 'forgiven'>, crashes = 0): boolean {
  return forgiven < crashes;
}

/** Counts a crash as forgiven, if it may be. */
export function forgive(subject: Pick<Item, 'forgiven'>, crashes: number | undefined): boolean {
  if (!mayForgive(subject, crashes)) return false;
  subject.forgiven = (subject.forgiven ?? 0) + 1;
  return true;
}

/** Gives an attempt back, because a shutdown, postponement or suspension must not use one up. */
export function refundAttempt(item: Item): void {
  item.attempts--;
}

export function timeoutMessage({ visibilityMs }: RetryPolicy): string {
  return `the handler did not finish within the visibility timeout of ${visibilityMs} ms: raise visibilityMs or call run.progress()`;
}
