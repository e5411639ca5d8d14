/** One store per process. A global survives Next's hot reloads and is shared by all its bundles. */
import { cacheHandler } from 'quorate/next';
import { runService } from 'quorate/service';

export default cacheHandler(sharedStore, { readLeases: process.env.READ_LEASES === 'true' });

/** @returns {Promise<import('quorate/store').Store>} */
export function sharedStore() {
  globalThis.sharedStore ??= open();
  return globalThis.sharedStore;
}

/** Next runs the HTTP server, so there is no `port`. */
function open() {
  const { cluster, ...fleet } = JSON.parse(process.env.FLEET ?? '{}');
  const options = {
    store: {
      dataDir: process.env.DATA_DIR ?? './data',
      cluster: { bucket: process.env.STORE_BUCKET ?? './bucket', recover: 'auto', ...cluster },
      ...fleet,
    },
  };
  return new Promise((resolve) => {
    runService(options, ({ store }) => resolve(store)).catch((error) => {
      console.error(error);
      process.exit(1); // so that the platform restarts the process
    });
  });
}
