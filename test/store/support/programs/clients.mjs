/**
 * Several store clients in one process: `NAME COUNT AFTER ENDPOINT…`. They lock, lead, schedule and
 * watch until they are stopped. Each then prints what it wrote and received as a line of JSON.
 */
import { setMaxListeners } from 'node:events';
import { connectStore, json, QuorateError } from 'quorate/store';

const [, , name = '', count = '', after = '', ...endpoints] = process.argv;
const ending = new AbortController();
const { signal } = ending;
setMaxListeners(0, signal);
/** The errors that a paused process can expect. */
const expected = ['lock-lost', 'timeout', 'outcome-unknown'];

async function client(/** @type {string} */ who) {
  const store = connectStore({ endpoints, name: who, sessionTtlMs: 6_000, timeoutMs: 60_000 });
  const guard = store.keyspace('guard/', json());
  /** @type {{ who: string, wrote: number[], heard: number[], refused: number }} */
  const report = { who, wrote: [], heard: [], refused: 0 };
  /** @type {import('quorate/store').Fence | undefined} */
  let first;

  /** Keeps writing its token despite the signal, so the store must reject a stale one. */
  const write = async (
    /** @type {string} */ key,
    /** @type {import('quorate/store').Fence} */ held,
  ) => {
    first ??= { key: held.key, fencingToken: held.fencingToken };
    const value = { process: name, token: held.fencingToken };
    for (let i = 0; i < 5; i++) report.wrote.push(await guard.put(key, value, { holding: held }));
  };
  const repeat = async (/** @type {() => Promise<void>} */ act) => {
    while (!signal.aborted) {
      await act().catch((error) => {
        if (signal.aborted && error.code === 'aborted') return;
        if (!(error instanceof QuorateError) || !expected.includes(error.code)) throw error;
      });
    }
  };
  const listen = async () => {
    for await (const { revision, key } of guard.watch({ after: Number(after) })) {
      report.heard.push(revision);
      if (key === `end of ${who}`) break;
    }
  };

  const listening = listen();
  const schedule = store.schedule(
    'tick',
    '* * * * * *',
    ({ time, writes }) => writes.put(`ticks/${time.toISOString()}`, who),
    { missed: 'each', attempts: 1_000 },
  );
  await Promise.all([
    repeat(() => store.lock('till', (held) => write('till', held), { signal })),
    repeat(() => store.lead('shift', (held) => write('shift', held), { signal })),
  ]);
  await schedule.stop();
  if (first !== undefined) {
    await write('late', first).catch((error) => {
      if (error.code !== 'lock-lost') throw error;
      report.refused++;
    });
  }
  report.wrote.push(await guard.put(`end of ${who}`, null));
  await listening;
  await store.close();
  console.log(JSON.stringify(report));
}

process.once('SIGTERM', () => ending.abort());
await Promise.all(Array.from({ length: Number(count) }, (_, at) => client(`${name}${at}`)));
