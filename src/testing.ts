/** `quorate/testing`: crash-tests an application of `quorate/store`, on virtual time. */

import { seeded } from './platform/process/simulation-seed.ts';
import {
  readSettings,
  type SimulateStoreOptions,
  type StoreSimulationSummary,
} from './testing/options.ts';
import { simulateSeeds } from './testing/simulate-store.ts';

// That module also installs what a store needs of Node.
export { memoryStore } from './store.ts';
export { SimulationFailure } from './testing/failure.ts';
export type {
  SimulateStoreOptions,
  StartContext,
  StoreCheckContext,
  StoreFailureReport,
  StoreFaultKind,
  StoreSimulationSummary,
  StoreWorkloadContext,
  WorkloadOutcome,
} from './testing/options.ts';

/**
 * Runs your application many times on an in-memory store: with a crash before and after each call to the store
 * or through `outside()`, and then with lost replies, partitions, deploys and recoveries. Time and randomness
 * are virtual. Set the environment variable `QUORATE_SEED` to repeat one seed.
 *
 * @throws SimulationFailure with the seed, the fewest faults that cause it, and the calls around them; its
 *   `report` is a {@link StoreFailureReport}
 *
 * @example
 * ```ts
 * import { simulateStore } from 'quorate/testing';
 *
 * const sent = new Set<string>();
 * await simulateStore({
 *   beforeRun: () => sent.clear(),
 *   start(store, { outside }) {
 *     const mails = store.queue('mails');
 *     void mails.work((_, { id }) => void outside(sent).add(id));
 *     return (id: string) => store.flush(() => mails.push(null, { id }));
 *   },
 *   workload: ({ app, random }) => app(`mail ${random.below(1e9)}`),
 *   check: ({ outcomes }) => outcomes.every(({ state, value }) => state !== 'confirmed' || sent.has(value)),
 * });
 * ```
 */
export async function simulateStore<App, Value>(
  options: SimulateStoreOptions<App, Value>,
): Promise<StoreSimulationSummary> {
  const given = readSettings(options as SimulateStoreOptions<unknown, unknown>);
  return simulateSeeds(readSettings(seeded(given)));
}
