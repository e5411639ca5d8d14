/** The options of a worker, and the types of the hooks among them. */
import type { NamesOf } from '../../base/known-options.ts';
import type { ItemRun } from '../items/item-run.ts';
import type { LiveConcurrency } from './concurrency.ts';
import type { ItemInfo } from './item-info.ts';

/** What `onFailed` and `onCancelled` receive besides the item. `writes` commit when the hook returns. */
export type HookRun = Pick<ItemRun, 'attempt' | 'signal' | 'writes' | 'finish'>;

export type ItemHook<Value> = (item: ItemInfo<Value>, run: HookRun) => unknown;

/** An attempt at an item, as the listeners of `work()` receive it. */
export interface AttemptInfo<Value = unknown> {
  readonly id: string;
  readonly name: string | undefined;
  /** Undefined if the payload does not match the queue's format. */
  readonly value: Value | undefined;
  readonly attempt: number;
}

export type Listeners = {
  readonly [Name in 'onStarted' | 'onCompleted' | 'onAttemptFailed']?:
    | QueueWorkOptions[Name]
    | undefined;
};

/** Options of `work()`. */
export interface QueueWorkOptions<Value = unknown> {
  /**
   * The most handlers that this worker runs at once, up to 10,000. It follows a `Setting`, whose
   * value 0 pauses this worker. Lowering it aborts nothing. Default 1.
   */
  readonly concurrency?: number | LiveConcurrency;
  /** Stops the worker, and after `drainMs` aborts the signals of its handlers. Default: none. */
  readonly signal?: AbortSignal;
  /** After `signal` has fired, how long running handlers may go on before theirs fire. Default 3,000, and 0 in `memoryStore()`. */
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
  /** Called in this process when this worker starts or resumes an item. Its errors are only logged. Default: none. */
  onStarted?(item: AttemptInfo<Value>): unknown;
  /** The same once an item's completion has committed. Default: none. */
  onCompleted?(item: AttemptInfo<Value>, result: unknown): unknown;
  /** The same when the handler has thrown or timed out. `isFinal`: no attempt is left. Default: none. */
  onAttemptFailed?(
    item: AttemptInfo<Value> & { readonly isFinal: boolean },
    error: unknown,
  ): unknown;
}

export const workOptionNames: NamesOf<QueueWorkOptions> = {
  concurrency: true,
  signal: 'signal',
  drainMs: 'number',
  abandonAfterMs: 'number',
  onFailed: 'function',
  onCancelled: 'function',
  onStarted: 'function',
  onCompleted: 'function',
  onAttemptFailed: 'function',
};
