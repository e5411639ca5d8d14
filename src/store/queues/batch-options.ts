/** The options of `workBatch()`, and what its handler receives. */
import { checkInteger } from '../../base/check-number.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import type { BatchRequest } from '../../primitives/queue/lifecycle.ts';
import type { ItemRun } from '../items/item-run.ts';
import { durationOf, ifGiven } from '../items/options.ts';
import { type QueueWorkOptions, workOptionNames } from './work-options.ts';

/** One item of a batch. Its `writes` commit together with its own completion. */
export interface BatchItem<Value>
  extends Pick<ItemRun, 'id' | 'name' | 'attempt' | 'tenant' | 'group' | 'writes'> {
  readonly value: Value;
  /** Fails only this item's attempt, once the handler has ended. A `PermanentError` skips its remaining attempts. */
  fail(error: unknown): void;
}

/** What a batch handler receives besides the items. Cancelling one item does not fire `signal`. */
export type BatchRun = Pick<ItemRun, 'signal' | 'finish'>;

/** Options of `workBatch()`. Its `concurrency` counts batches. */
export interface BatchWorkOptions<Value = unknown> extends QueueWorkOptions<Value> {
  /** The most items of one batch, up to 1,000. Default 100. */
  readonly size?: number;
  /** How long an item waits for its batch to fill. Default 0. */
  readonly waitMs?: number;
}

const batchOptionNames: NamesOf<BatchWorkOptions> = {
  ...workOptionNames,
  size: 'number',
  waitMs: 'number',
};

/** @throws QuorateError `invalid-config` */
export function readBatchOptions<Value>(
  given: BatchWorkOptions<Value>,
): [BatchRequest, QueueWorkOptions<Value>] {
  const { size = 100, waitMs, ...options } = readOptions(given, batchOptionNames);
  checkInteger('size', size, 1, 1_000);
  return [{ size, waitMs: ifGiven('waitMs', waitMs, durationOf) ?? 0 }, options];
}
