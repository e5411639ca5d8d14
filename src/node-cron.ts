/** `quorate/node-cron`: each time of a job is run by one instance of all. */
import { checkOptions } from './base/known-options.ts';
import { callOptionsOf } from './store/adapters/options.ts';
import { text } from './store/keys/formats.ts';
import type { Store } from './store/store.ts';

/** How {@link runCoordinator} makes its coordinator. */
export interface RunCoordinatorOptions {
  /** What the keys begin with in the store. Default `node-cron/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /**
   * For how long a time counts as taken, in ms: an instance whose clock is behind, or that stood still,
   * must not run it again. Default: a day.
   */
  readonly keepMs?: number;
}

/** What node-cron asks. */
export interface RunCoordinator {
  /** Whether this instance is to run what is due: one of all is told so. */
  shouldRun(key: string, ttlMs: number): Promise<boolean>;
}

const dayMs = 86_400_000;

/**
 * A run coordinator for node-cron, for jobs that are `distributed` and have a `name`. Who is told to run and
 * dies has run: `schedule` of the store lets another take over.
 *
 * @param store stays yours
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
  checkOptions(options, { prefix: true, timeoutMs: true, keepMs: true });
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
