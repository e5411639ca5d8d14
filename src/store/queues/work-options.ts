/** The options of a worker, and the types of the hooks among them. */
import type { NamesOf } from '../../base/known-options.ts';
import type { ItemRun } from '../items/item-run.ts';
import type { ItemInfo } from './item-info.ts';

/** What `onFailed` and `onCancelled` receive besides the item. `writes` commit when the hook returns. */
export type HookRun = Pick<ItemRun, 'attempt' | 'signal' | 'writes'>;

export type ItemHook<Value> = (item: ItemInfo<Value>, run: HookRun) => unknown;

/** Options of `work()`. */
export interface QueueWorkOptions<Value = unknown> {
  /** The most handlers that this worker runs at once, up to 10,000. Default 1. */
  readonly concurrency?: number;
  /** Stops the worker and aborts the signals of its handlers. Default: none. */
  readonly signal?: AbortSignal;
  /** After `signal` has fired, how long running handlers may go on before theirs fire. Default 0. */
  readonly drainMs?: number;
  /** Overrides the queue option for this worker. Default: that of the queue. */
  readonly abandonAfterMs?: number;
  /**
   * Receives each dead-lettered item, also after crashes and timeouts. It runs at least once, on one of
   * the workers that have it, and is retried if it throws. Default: none.
   */
  onFailed?(item: ItemInfo<Value>, run: HookRun): unknown;
  /** The same for each cancelled item. Default: none. */
  onCancelled?(item: ItemInfo<Value>, run: HookRun): unknown;
}

export const workOptionNames: NamesOf<QueueWorkOptions> = {
  concurrency: 'number',
  signal: 'signal',
  drainMs: true,
  abandonAfterMs: true,
  onFailed: true,
  onCancelled: true,
};
