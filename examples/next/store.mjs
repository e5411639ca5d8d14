/** One store per process. A global survives Next's hot reloads and is shared by all its bundles. */
import { openStore } from 'quorate/store';

/** @returns {Promise<import('quorate/store').Store>} */
export function sharedStore() {
  globalThis.sharedStore ??= open();
  return globalThis.sharedStore;
}

async function open() {
  const opening = openStore({
    dataDir: process.env.DATA_DIR ?? './data',
    cluster: { bucket: process.env.STORE_BUCKET ?? './bucket' },
    ...JSON.parse(process.env.FLEET ?? '{}'),
  });
  // Next exits without waiting for these handlers, unless NEXT_MANUAL_SIG_HANDLE is set.
  let exitCode = 1;
  for (const signal of ['SIGTERM', 'SIGINT']) {
    process.once(signal, async () => {
      exitCode = 0;
      await (await opening).close();
    });
  }
  // Also exit if the store fails to open or closes by itself, so that the platform restarts it.
  void opening
    .then((store) => store.closed.then(() => store.close()), console.error)
    .finally(() => process.exit(exitCode));
  return opening;
}
