/** What a native queue stores about itself and about each item. This is a data format. */
import type { ByteString } from '../byte-string.ts';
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
  timerMs?: number | undefined;
}

export interface Claim {
  readonly lease: string;
  readonly key: ByteString;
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
  /** The end of its delay, sleep or visibility timeout. */
  timerMs?: number | undefined;
  /** JSON texts. */
  progress?: string | undefined;
  result?: string | undefined;
  hasSteps?: boolean | undefined;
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
  };
}

export const journalKey = (queue: ByteString, id: ByteString): ByteString =>
  `#steps/${queue}/${id}`;
