/** Holds a lock and counts until SIGTERM, in a shared directory. Arguments: directory, label, thread. */
import { openStore } from 'quorate/store';

const [dataDir = '', label = '', thread] = process.argv.slice(2);
const patience = { timeoutMs: 120_000, sessionTtlMs: 3_600_000 };
const store = await openStore({ dataDir, share: true, thread: thread === 'true', ...patience });
let isStopping = false;
process.once('SIGTERM', () => {
  isStopping = true;
});
await store.lock(label, async (lock) => {
  for (let expected = 1; !isStopping; expected++) {
    const count = await store.counter(label).add();
    if (count !== expected) throw new Error(`counted ${count} instead of ${expected}`);
    await store.put(label, String(count), { holding: lock });
    if (count === 1) console.log('holding');
    await new Promise((resolve) => setTimeout(resolve, 10));
  }
});
await store.close();
