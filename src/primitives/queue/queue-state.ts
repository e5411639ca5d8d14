/**
 * What a native queue stores about itself and about each item. The stored layout must stay
 * compatible.
 */

import { assert } from '../../base/assert.ts';
import { isolateShallow } from '../../base/prototypes.ts';
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import * as is from '../shape.ts';
import type { StepRef } from '../workflow/step-record.ts';
import { storedError, storedTrace } from './item-texts.ts';
import { type Traits, traitsOf } from './item-traits.ts';
import type { BackupMark, Item, ItemState, RetryPolicy } from './lifecycle.ts';

const retentionShape = is.object({ count: is.count, ageMs: is.duration, bytes: is.count });
export type Retention = is.Infer<typeof retentionShape>;

export const rateShape = is.object({ points: is.count, perMs: is.duration });

/** Settings that apply across all instances. */
export const settingsShape = is.object({
  concurrency: is.optional(is.count),
  groupConcurrency: is.optional(is.count),
  rateLimit: is.optional(rateShape),
  keepCompleted: is.optional(retentionShape),
  /** The program has chosen a `count` or `bytes` of `keepCompleted` that equals the default. */
  limitsIds: is.optional(is.flag),
  keepFailed: is.optional(retentionShape),
  keepOutput: is.optional(retentionShape),
  /** The program has set `output` or `keepOutput`, so an item that writes nothing has an empty output. */
  hasOutput: is.optional(is.flag),
  paused: is.optional(is.flag),
  versionTimeoutMs: is.optional(is.duration),
  /** The limits of each tenant that has no override. */
  tenantConcurrency: is.optional(is.count),
  tenantRateLimit: is.optional(rateShape),
  tenantSizeMax: is.optional(is.count),
});
export type QueueSettings = is.Infer<typeof settingsShape>;

/** Applies to completed and to cancelled items. */
export const defaultRetention: Retention = {
  count: 10_000,
  ageMs: 86_400_000,
  bytes: 32 * 2 ** 20,
};

export const finishedStates = ['completed', 'failed', 'cancelled'] as const;
export type FinishedState = (typeof finishedStates)[number];

export function isFinished(state: ItemState): state is FinishedState {
  return state === 'completed' || state === 'failed' || state === 'cancelled';
}

export interface QueueState {
  settings: QueueSettings;
  /** A counter that orders pushed items, and groups in their round-robin rotation. */
  sequence: number;
  readonly counts: Record<ItemState, number>;
  /** Items that ever reached each final state. */
  readonly totals: Record<FinishedState, number>;
  readonly retainedBytes: Record<FinishedState, number>;
  /** Recent item starts, grouped by time and oldest first, to enforce the rate limit. */
  starts: { readonly firstMs: number; lastMs: number; count: number }[];
  /** How many groups without a tenant have waiting, running or retrying items. */
  groups: number;
  readonly workers: QueueWorker[];
  /**
   * The position of the scan that applies a changed `groupConcurrency`. No item starts until it
   * ends, because a group that it has not reached could exceed the new limit.
   */
  groupScan?: string | undefined;
  /**
   * Items that started from `sinceMs` on have no timeout timer of their own. They get one at
   * `timerMs`, when the first of them could time out.
   */
  untimed?: { readonly sinceMs: number; timerMs: number | undefined } | undefined;
  timerMs?: number | undefined;
  /**
   * The tokens of the latest claims that ended by cancellation. Item ids would not do: they can be
   * reused.
   */
  cancelledTokens?: number[];
  /** The versions that a worker was too old for. See `newer-code.ts`. */
  lanes?: Lane[] | undefined;
  /** How many items have `deferredMs`. */
  deferred?: number | undefined;
  /** When the queue was last resumed while items waited for newer code. */
  resumedMs?: number;
  /** An item has been deleted by its own `keepCompleted` or `keepFailed`. */
  hasDropped?: boolean;
  /** How many of the finished items have `isSpared`. `retainedBytes` leaves those out. */
  spared?: Record<FinishedState, number>;
  /** How many yielding events were ever dropped. */
  droppedEvents?: number;
  /** How many ids `kept-ids.ts` keeps, and how many it ever freed early, for lack of space. */
  keptIds?: number | undefined;
  freedIds?: number;
  /** The pushes that are known to be in the bucket, and how many items are held back for it. */
  backedUp?: BackupMark;
  awaitingBackup?: number | undefined;
  /** How many items batches have held back because they have steps. */
  withSteps?: number | undefined;
  /** The names of the settings that a worker has stored. Only a worker replaces those. */
  workerSettings?: string[];
  /** Set once it has had a tenant. */
  tenancy?: Tenancy;
}

interface Tenancy {
  /** How many tenants have a record, how many of them are held, and how many suspects they have. */
  count: number;
  held: number;
  suspects: number;
  /** The waiting items of the held tenants. */
  heldItems: number;
  /** The turn that the items without a tenant take together. */
  turn: number;
}

export interface Lane {
  readonly version: number;
  /** How many items of this version are set aside. */
  count: number;
  /** No worker that can run them has claimed since. */
  sinceMs: number;
}

/** A session that has running items in a queue. */
export interface QueueWorker {
  readonly lease: string;
  running: number;
  /**
   * If the session ended before all its items were requeued, its claims up to this token are
   * invalid. A flag would not do: a lease id can be granted again.
   */
  lostToken?: number;
  /** The highest version that it has claimed with. */
  version?: number;
  /** The session was running suspects when it ended. */
  hadSuspects?: boolean;
  /** The trial beside which no other item of the queue has started. */
  sole?: (Trial & { readonly token: number; readonly isSpare?: true }) | undefined;
}

/** The run of an item after a crash. See `trials.ts`. */
export interface Trial {
  readonly group: number;
  readonly isAlone: boolean;
}

/** Set at each crash, and applies while the item has `crashes`. See `suspicion.ts`. */
export interface Suspicion {
  /** The most suspects, of any queue, that may run in its session while it does. */
  readonly limit: number;
  /** How often a last attempt outlasted its isolation, and then crashed among other items. */
  readonly overruns: number;
  /** How often a last attempt started beside long-running items, and crashed. */
  readonly excuses: number;
  /** Suspects start in this order, the least restricted first, so none waits behind a stricter one. */
  readonly rank: number;
  /** The next attempt is the last one of a step. */
  readonly isStepsLast?: true | undefined;
}

export interface Claim {
  /** The size of its batch. */
  batchSize?: number;
  readonly lease: string;
  /** The record that fences a claim made before the store switched to native commands. */
  readonly key?: ByteString;
  readonly token: number;
  readonly policy: RetryPolicy;
  /**
   * When the visibility timeout last restarted, if the item has no timeout timer of its own yet.
   */
  renewedMs?: number;
  /** A step's own timeout keeps the claim until then. */
  heldUntilMs?: number;
  /** How long the claim outlasts its visibility timeout (see `claimShape`), and when that ends. */
  graceMs?: number;
  graceEndsMs?: number;
  trial?: Trial | undefined;
  /** Its worker has lost the session, and is still alive. */
  hasSurvived?: boolean;
  /** How often it has appended to the item's output. */
  appends?: number;
  /** The slow steps that its worker reported last. Some may have ended since. */
  steps?: readonly StepRef[];
}

export interface RecordItem extends Item {
  state: ItemState;
  sequence: number;
  readonly pushedMs: number;
  /** When the item entered its state. */
  sinceMs: number;
  /** The total size of the payload, result and steps. */
  bytes: number;
  readonly priority?: number | undefined;
  readonly group?: ByteString | undefined;
  /** Trace context of the push. */
  readonly trace?: string | undefined;
  /**
   * When the latest attempt started, and (`by`) the name of the application instance that ran it.
   */
  startedMs?: number | undefined;
  by?: string | undefined;
  claim?: Claim | undefined;
  /**
   * When its delay, sleep or visibility timeout ends. A running item may lack it: see
   * `QueueState.untimed`.
   */
  timerMs?: number | undefined;
  /** The handler's progress and its result, both as JSON text. */
  progress?: string | undefined;
  result?: string | undefined;
  hasSteps?: boolean | undefined;
  /** A run that only workers which fail it for a mistake or a mismatch have started. Release 0.8 only warned. */
  isChecked?: true | undefined;
  /** See `workflow/step-keys.ts`. */
  hasStepKeys?: boolean | undefined;
  hasSuccessor?: boolean | undefined;
  /** Set once it has an output: whether that has had chunks of a recorded step. See `output/item-events.ts`. */
  output?: 'written' | 'recorded' | undefined;
  /** It has received an event of send-or-start. See `workflow/inbox.ts`. */
  hasStarter?: boolean | undefined;
  /**
   * Set if its latest kept event yields: whether all of them do, read or not. See `workflow/yielding-events.ts`.
   */
  eventMode?: 'yielding' | 'mixed' | undefined;
  /** It has finished, and retention must not delete it. It then has a separate index. */
  isSpared?: boolean | undefined;
  /** The id under which it ran, before the next run took that. Its step keys still use it. */
  readonly formerId?: ByteString | undefined;
  /** Whether the item was running during a crash. It then waits in a separate index. */
  isSuspect?: boolean | undefined;
  suspicion?: Suspicion | undefined;
  /**
   * The numbers of the records that keep its outcome for callers of `result()`. See `tickets.ts`.
   */
  tickets?: number[] | undefined;
  /** The part of `bytes` that is in the pages of its journal, which most commands do not read. */
  pagedBytes?: number | undefined;
  /** The name of the step whose error made the item fail. */
  failedStep?: string | undefined;
  /**
   * The error to pass to workflows that invoked this item, as JSON. Set only while a command fails
   * it.
   */
  failure?: string | undefined;
  hasChildren?: boolean | undefined;
  parents?: ParentLink[] | undefined;
  /** The first parent, which stays known after the item has finished. */
  invokedBy?: { readonly queue: ByteString; readonly id: ByteString } | undefined;
  /** The parents that have recorded its failure. */
  formerParents?: ParentLink[] | undefined;
  /** It was cancelled because no parent needed it, so a new parent may push its id again. */
  isOrphan?: boolean | undefined;
  /** It is an orphan whose parent can never be retried. */
  isAbandoned?: true | undefined;
  /** Set if it was cancelled while it ran: that claim, and how its handler ended. See `stopping.ts`. */
  stop?: { readonly token: number; ending?: 'returned' | 'stopped' | 'unknown' } | undefined;
  /** Set if it was pushed as a replacement. It is part of its steps' idempotency keys. */
  generation?: string | undefined;
  /** How often it was retried, and how often that had `from`, which makes what follows new work. */
  retries?: number;
  cuts?: number;
  /** It waits in the lane of its version, because a worker was too old for it. */
  isSetAside?: boolean | undefined;
  /** Why a claim has held this waiting item back. See `backup-marks.ts` and `batches.ts`. */
  heldFor?: 'backup' | 'steps' | undefined;
  /** The size of the batch in which it last ran. */
  batchSize?: number | undefined;
  /** Set only if the id looks like a derived one. */
  hasChosenId?: true;
  /** Since when workers have put it back, because their code lacks a patch that it took. */
  deferredMs?: number | undefined;
  /** The latest claim that ended with its session. */
  lostToken?: number | undefined;
  /** The latest attempts that ended that way, for the console. Each lasts until the next start. */
  lostAttempts?: readonly {
    readonly startedMs: number;
    endedMs: number;
    readonly by: string | undefined;
  }[];
  /** Set once it has started a second time. */
  firstStartedMs?: number;
  /** The bound of its debounce, until it starts. See `debounce.ts`. */
  latestMs?: number | undefined;
}

/** A step of another item that waits for this one. */
export interface ParentLink {
  readonly queue: ByteString;
  readonly id: ByteString;
  readonly step: { readonly name: string; readonly occurrence: number; readonly branch?: string };
  /** That step pushed this item, so this item is cancelled when the step no longer needs it. */
  readonly isOwner: boolean;
}

export type NewItem = Pick<
  RecordItem,
  'id' | 'priority' | 'group' | 'trace' | 'attemptsMax' | 'latestMs'
> &
  Readonly<Traits> & {
    readonly chosen?: boolean | undefined;
    readonly ifExists?: 'replace' | 'replace-finished' | 'throw' | undefined;
  };

/** Sets the fields that most items get later too, so that V8 sees one shape. */
function initItem(
  this: { -readonly [Field in keyof RecordItem]: RecordItem[Field] },
  push: NewItem,
  sequence: number,
  pushedMs: number,
  bytes: number,
): void {
  const { id, priority, group, trace, attemptsMax, ifExists, incarnation } = push;
  isolateShallow(this);
  this.id = id;
  this.attempts = 0;
  this.state = 'waiting';
  this.sequence = sequence;
  this.pushedMs = pushedMs;
  this.sinceMs = pushedMs;
  this.bytes = bytes;
  this.priority = priority;
  this.group = group;
  this.trace = storedTrace(trace);
  this.startedMs = undefined;
  this.by = undefined;
  this.claim = undefined;
  this.timerMs = undefined;
  this.result = undefined;
  this.error = undefined;
  this.stack = undefined;
  this.hasSteps = undefined;
  this.tickets = undefined;
  if (attemptsMax !== undefined) this.attemptsMax = attemptsMax;
  if (push.latestMs !== undefined) this.latestMs = push.latestMs;
  Object.assign(this, traitsOf(push));
  if (ifExists === 'replace' || ifExists === 'replace-finished')
    this.generation = incarnation ?? `${pushedMs.toString(36)}-${sequence.toString(36)}`;
}
initItem.prototype = Object.prototype;

/**
 * Constructs a waiting item as a plain object, like one read from disk. With a literal, one backlog
 * would make V8 allocate all later items in its old generation, although most live for milliseconds.
 */
export const PlainItem = initItem as unknown as new (
  ...args: Parameters<typeof initItem>
) => RecordItem;

/** The approximate size of an item's payload and steps, and of the texts that a claim returns. */
export function weightOf({ bytes, trace, error }: RecordItem): number {
  if (trace === undefined && error === undefined) return bytes;
  // Count the clipped lengths: a replica that ran release 0.3 may hold longer texts than the
  // others.
  return bytes + (storedTrace(trace)?.length ?? 0) + (storedError(error)?.length ?? 0);
}

/**
 * Whether retention is configured. Only then can an item be removed as soon as it finishes. Once
 * true, it stays true, because settings are never unset.
 */
export function hasOwnRetention({ settings, hasDropped = false }: Readonly<QueueState>): boolean {
  return hasDropped || settings.keepCompleted !== undefined || settings.keepFailed !== undefined;
}

/** When the visibility timeout of a running item ends. */
export function timeoutOf({ timerMs, sinceMs, claim }: RecordItem): number {
  return timerMs ?? (claim!.renewedMs ?? sinceMs) + claim!.policy.visibilityMs;
}

export function setDeferred(
  queue: QueueState,
  item: RecordItem,
  sinceMs: number | undefined,
): void {
  const change = Number(sinceMs !== undefined) - Number(item.deferredMs !== undefined);
  queue.deferred = (queue.deferred ?? 0) + change || undefined;
  item.deferredMs = sinceMs;
}

export function countSpared(queue: QueueState, { state }: RecordItem, change: 1 | -1): void {
  assert(isFinished(state), 'only a finished item is spared');
  queue.spared ??= { completed: 0, failed: 0, cancelled: 0 };
  queue.spared[state] += change;
  assert(queue.spared[state] >= 0, 'each spared item is counted');
}

/** Whether send-or-start has reached it. An item that has moved to another id no longer has its starter. */
export const hasHadKeptEvents = ({ hasStarter, formerId }: RecordItem): boolean =>
  hasStarter === true || formerId !== undefined;

/** Whether a parent's retry may resume this cancelled item, which then needs its waits and events. */
export const mayResume = ({ isOrphan, isAbandoned }: RecordItem): boolean =>
  isOrphan === true && !isAbandoned;

/** Call it before an item that has run starts again. */
export function noteRestart(item: RecordItem, nowMs: number): void {
  item.firstStartedMs ??= item.startedMs!;
  const lost = item.lostAttempts?.at(-1);
  if (lost !== undefined && lost.startedMs === item.startedMs) lost.endedMs = nowMs;
}

export function workerOf(queue: Readonly<QueueState>, lease: string): QueueWorker | undefined {
  return queue.workers.find((each) => each.lease === lease);
}

export function emptyQueue(): QueueState {
  return {
    settings: {},
    sequence: 0,
    counts: {
      waiting: 0,
      delayed: 0,
      running: 0,
      sleeping: 0,
      completed: 0,
      failed: 0,
      cancelled: 0,
    },
    totals: { completed: 0, failed: 0, cancelled: 0 },
    retainedBytes: { completed: 0, failed: 0, cancelled: 0 },
    starts: [],
    groups: 0,
    workers: [],
  };
}

/** An item's entry in the index of its state: the time of entering it, the sequence and the id. */
export function entryOf({ sinceMs, sequence, id }: RecordItem): string {
  return sortable(sinceMs) + sortable(sequence) + id;
}

export const queueKey = (name: ByteString): ByteString => `#queue/${name}`;

export const idOfEntry = (entry: string): ByteString => entry.slice(2 * sortableLength);

let lastJournal = { queue: '', id: '', key: '#steps//' };

/** One command looks a journal up several times, and a reused key is hashed only once. */
export function journalKey(queue: ByteString, id: ByteString): ByteString {
  if (id !== lastJournal.id || queue !== lastJournal.queue)
    lastJournal = { queue, id, key: `#steps/${queue}/${id}` };
  return lastJournal.key;
}
