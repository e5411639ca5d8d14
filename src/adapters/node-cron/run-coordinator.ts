/** Runs each scheduled execution of a job on only one instance. */

import { readOptions } from '../../base/known-options.ts';
import type { Store } from '../../store/store.ts';
import { text } from '../../store/values/formats.ts';
import { callOptionsOf } from '../options.ts';

/** Options of {@link runCoordinator}. */
export interface RunCoordinatorOptions {
  /** The key prefix. Default `node-cron/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * How long an execution stays claimed, so that a paused instance or one with a slow clock does
   * not repeat it. Default one day.
   */
  readonly keepMs?: number;
}

/** The coordinator interface that node-cron calls. */
export interface RunCoordinator {
  /** Claims an execution. Resolves to true on only one instance. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

const dayMs = 86_400_000;

/**
 * Creates a run coordinator for node-cron jobs that are `distributed` and have a `name`. Jobs run
 * at most once: a run is not retried if its instance crashes. Use `store.schedule()` for failover.
 *
 * @param store the backing store, which the caller must close
 *
 * @example
 * ```ts
 * import { schedule, setRunCoordinator } from 'node-cron';
 * import { runCoordinator } from 'quorate/node-cron';
 * import { memoryStore } from 'quorate/store';
 *
 * setRunCoordinator(runCoordinator(memoryStore()));
 * schedule('0 3 * * *', () => console.log('once'), { name: 'nightly', distributed: true });
 * ```
 */
export function runCoordinator(store: Store, options: RunCoordinatorOptions = {}): RunCoordinator {
  options = readOptions(options, { prefix: 'text', timeoutMs: 'number', keepMs: 'number' });
  const { prefix = 'node-cron/', keepMs = dayMs } = options;
  const call = callOptionsOf(options);
  const taken = store.keyspace(prefix, text);
  return {
    shouldRun: (key, ttlMs) =>
      taken.compareAndSet(
        key,
        { expected: undefined, value: store.now().toISOString() },
        { ...call, keepMs: Math.max(ttlMs, keepMs) },
      ),
  };
}
