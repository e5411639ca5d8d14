/** One store per process. A global survives Next's hot reloads and is shared by all its bundles. */
import { openStore } from 'quorate/store';

/** @returns {Promise<import('quorate/store').Store>} */
export function sharedStore() {
  globalThis.sharedStore ??= openStore({
    name: process.env.INSTANCE ?? 'a',
    dataDir: process.env.DATA_DIR ?? './data',
    // A restarted dev server may overlap with the old one.
    directoryWaitMs: 10_000,
    ...JSON.parse(process.env.FLEET ?? '{}'),
  });
  return globalThis.sharedStore;
}
