/** What a native queue stores about itself and about each item. This is a data format. */
import { type ByteString, sortable, sortableLength } from '../byte-string.ts';
import * as is from '../shape.ts';
import type { Item, ItemState, RetryPolicy } from './lifecycle.ts';

const retentionShape = is.object({ count: is.count, ageMs: is.duration, bytes: is.count });
export type Retention = is.Infer<typeof retentionShape>;

/** Settings that apply across all instances. */
export const settingsShape = is.object({
  concurrency: is.optional(is.count),
  groupConcurrency: is.optional(is.count),
  rateLimit: is.optional(is.object({ points: is.count, perMs: is.duration })),
  keepCompleted: is.optional(retentionShape),
  keepFailed: is.optional(retentionShape),
  paused: is.optional(is.flag),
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
  /** Orders pushes and the turns of groups. */
  sequence: number;
  readonly counts: Record<ItemState, number>;
  /** Items that ever reached each final state. */
  readonly totals: Record<FinishedState, number>;
  readonly retainedBytes: Record<FinishedState, number>;
  /** Recent starts for the rate limit, oldest first. */
  starts: { readonly firstMs: number; lastMs: number; count: number }[];
  /** How many groups have waiting, running or retrying items. */
  groups: number;
  /** The sessions that have running items. */
  readonly workers: { readonly lease: string; running: number }[];
  /** Items that started from `sinceMs` on get their own timers when the first of them could time out. */
  untimed?: { readonly sinceMs: number; timerMs: number | undefined } | undefined;
  timerMs?: number | undefined;
}

export interface Claim {
  readonly lease: string;
  /** The record that fences a claim made before the store was finalized. */
  readonly key?: ByteString;
  readonly token: number;
  readonly policy: RetryPolicy;
}

export interface RecordItem extends Item {
  state: ItemState;
  sequence: number;
  readonly pushedMs: number;
  /** When the item entered its state. */
  sinceMs: number;
  /** Payload, result and steps. */
  bytes: number;
  readonly priority?: number | undefined;
  readonly group?: ByteString | undefined;
  /** Trace context of the push. */
  readonly trace?: string | undefined;
  /** The start and instance of the latest attempt. */
  startedMs?: number | undefined;
  by?: string | undefined;
  claim?: Claim | undefined;
  /** The end of its delay, sleep or, unless it is untimed, visibility timeout. */
  timerMs?: number | undefined;
  /** JSON texts. */
  progress?: string | undefined;
  result?: string | undefined;
  hasSteps?: boolean | undefined;
}

export type NewItem = Pick<RecordItem, 'id' | 'priority' | 'group' | 'trace'>;

/** A waiting item. It has the fields that most items get, so that V8 sees one shape. */
export function newItem(
  { id, priority, group, trace }: NewItem,
  sequence: number,
  pushedMs: number,
  bytes: number,
): RecordItem {
  return {
    id,
    attempts: 0,
    state: 'waiting',
    sequence,
    pushedMs,
    sinceMs: pushedMs,
    bytes,
    priority,
    group,
    trace,
    startedMs: undefined,
    by: undefined,
    claim: undefined,
    timerMs: undefined,
    result: undefined,
    error: undefined,
    stack: undefined,
  };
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

export const idOfEntry = (entry: string): ByteString => entry.slice(2 * sortableLength);

export const journalKey = (queue: ByteString, id: ByteString): ByteString =>
  `#steps/${queue}/${id}`;
