/** Holds a lock in a session that would outlast any test. Arguments: directory, thread. */
import { openStore } from 'quorate/store';

const [dataDir = '', thread] = process.argv.slice(2);
const store = await openStore({
  name: 'a',
  dataDir,
  thread: thread === 'true',
  sessionTtlMs: 3_600_000,
});
await store.lock('held', () => new Promise(() => console.log('holding')));
