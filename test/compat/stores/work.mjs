/**
 * The program whose stores are recorded. A release leaves its work half done, and this build finishes it.
 * `release` is the minor version, which decides what the program can use.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** @typedef {import('quorate/store').Store} Store */
/** @typedef {import('quorate/store').WorkflowRun} Run */
/** @typedef {typeof import('quorate/store')} Library */

export const century = 99 * 365 * 86_400_000;
export const budget = { points: 5, perMs: century };

/** The workflow's runs, each with the release that could first run it. */
const runs = {
  completed: 4,
  waits: 4,
  sleeps: 4,
  retries: 4,
  fails: 4,
  rewound: 4,
  parent: 4,
  races: 5,
  maps: 5,
  inbox: 6,
};

export const runsOf = (/** @type {number} */ release) =>
  Object.entries(runs).flatMap(([id, since]) => (since <= release ? [id] : []));

/** @param {Library} library */
export const tallyOf = ({ machine }) =>
  machine({
    state: { sum: 0 },
    commands: { add: (state, /** @type {number} */ by) => (state.sum += by) },
  });

/**
 * Starts the workers. Until `isFixed`, they fail or hang where the recording is to stop.
 * Every commit writes a key of its own under `done/`, so that a repeated one shows.
 * @param {Library} library @param {Store} store @param {number} release @param {boolean} isFixed
 * @returns {{ calls: string[], errors: unknown[] }} the handlers and steps that ran, and the workers' errors
 */
export function work(library, store, release, isFixed) {
  /** @type {string[]} */
  const calls = [];
  const key = () => `done/${crypto.randomUUID()}`;
  const hang = async (/** @type {AbortSignal} */ signal) => {
    if (!isFixed) await sleep(2 ** 30, undefined, { signal });
  };
  /** @param {unknown} name @param {import('quorate/store').ItemRun} job */
  const handle = async (name, { writes, signal }) => {
    calls.push(`${name}`);
    if (name === 'running job' || name === 'delayed job') await hang(signal);
    if ((name === 'retrying job' || name === 'failed job') && !isFixed) throw new Error('down');
    writes.put(key(), `${name}`);
  };
  const patient = { attempts: 100, retryMs: 1_000 };
  const workers = [
    store.queue('jobs', library.json(), patient).work(handle, { concurrency: 4 }),
    store.queue('fragile', library.json(), { attempts: 1 }).work(handle),
  ];
  if (isFixed) workers.push(store.queue('idle').work(handle));
  if (release >= 3)
    workers.push(
      store.queue('steps').work(async (_, job) => {
        const first = await job.step('first', () => calls.push('steps first') && 'kept');
        job.writes.put(key(), `steps ${first} ${await job.waitFor('go')}`);
      }),
    );
  if (release >= 4) {
    const flow = store.workflow('flow', library.json(), patient);
    /** @param {unknown} id @param {Run} run */
    const middle = async (id, run) => {
      /** @param {string} name @param {(signal: AbortSignal) => unknown} [act] */
      const step = (name, act) =>
        run.step(name, async ({ signal }) => {
          calls.push(`${id} ${name}`);
          await act?.(signal);
          return name;
        });
      const failWith = (/** @type {Error} */ error) => () => isFixed || Promise.reject(error);
      await step('first');
      switch (id) {
        case 'completed':
          return 'early';
        case 'sleeps':
          await run.sleep('nap', 2_000);
          return step('last', hang);
        case 'retries':
          return step('last', failWith(new Error('down')));
        case 'fails':
          return step('last', failWith(new library.PermanentError('declined')));
        case 'rewound':
          await step('second');
          if (calls.filter((call) => call === 'rewound second').length === 1)
            throw new library.PermanentError('once');
          return run.waitFor('go');
        case 'parent':
          return run.invoke('child', flow, 'child', { id: 'child' });
        case 'races': {
          const decided = await run.race('decided', {
            quick: () => step('quick'),
            slow: () => run.waitFor('never'),
          });
          const open = await run.race('open', {
            go: () => run.waitFor('go'),
            late: () => run.sleep('deadline', century),
          });
          return `${decided.winner} ${open.winner}`;
        }
        case 'maps':
          return (
            await run.map('each', ['a', 'b'], (item) =>
              item === 'a' ? step('a') : run.waitFor('go'),
            )
          ).join(' ');
        case 'inbox':
          return `${await run.waitFor('mail')} ${await run.waitFor('go')}`;
        default:
          return run.waitFor('go');
      }
    };
    const handler = async (/** @type {unknown} */ id, /** @type {Run} */ run) => {
      const result = await middle(id, run);
      run.writes.put(key(), `${id} ${result}`);
      return result;
    };
    workers.push(flow.work(handler, { concurrency: 12 }));
  }
  /** @type {unknown[]} */
  const errors = [];
  for (const worker of workers)
    worker.catch((error) => error.code === 'closing' || errors.push(error));
  return { calls, errors };
}

/**
 * Stores something of every kind, and returns once all work is where it is to stop.
 * @param {Library} library @param {Store} store @param {number} release
 */
export async function begin(library, store, release) {
  const { calls, errors } = work(library, store, release, false);
  const until = async (/** @type {() => unknown} */ condition) => {
    while (!(await condition())) {
      if (errors.length > 0) throw errors[0];
      await sleep(20);
    }
  };
  await store.put('greeting', 'hello');
  await store.counter('n').add(7);
  await store.once('o', () => 'first');
  await store.limit('calls', budget);
  await store.put('token', `${await store.lock('l', ({ fencingToken }) => fencingToken)}`);
  await store.queue('idle').push('waiting job');
  await store.queue('fragile').push('failed job');
  const jobs = store.queue('jobs');
  for (const state of ['completed', 'running', 'retrying']) await jobs.push(`${state} job`);
  if (release >= 3) {
    await store.topic('news', library.json(), { keep: { ageMs: century } }).publish('first');
    await store.queue('steps').push(null, { id: 'steps' });
    await until(async () => (await store.queue('steps').get('steps'))?.state === 'sleeping');
  }
  if (release >= 7) await (await store.machine('tally', tallyOf(library))).commands.add(3);
  if (release >= 8)
    await store
      .queue('digests', library.json(), Object(release === 8 ? { schedules: true } : {}))
      .schedules.put('ada', null, { cron: '0 0 1 1 *' });
  if (release >= 9) await writeResults(store, library, until);
  if (release >= 4) {
    const flow = store.workflow('flow');
    const is = (/** @type {string} */ id, /** @type {string} */ state) =>
      until(async () => (await flow.get(id))?.state === state);
    for (const id of runsOf(release))
      if (id !== 'inbox') await flow.push(id, { id });
      else
        await store.transaction((tx) => {
          tx.push(flow, id, { id, ifExists: 'replace-finished' });
          tx.send(flow, id, 'mail', 'letter');
        });
    await is('rewound', 'failed');
    await flow.retry('rewound', { from: 'second' });
    await is('fails', 'failed');
    await is('completed', 'completed');
    const busy = ['completed', 'fails', 'sleeps', 'retries'];
    for (const id of [...runsOf(release), 'child'])
      if (!busy.includes(id)) await is(id, 'sleeping');
    await until(() => calls.includes('retries last') && calls.includes('sleeps first'));
  }
  await until(async () => (await jobs.size()) === 2 && (await store.queue('fragile').size()) === 0);
  await jobs.push('delayed job', { delayMs: 2_000 });
}

/**
 * Leaves a job's output, and a run that has recorded a map and a child whose result could not be stored.
 * @param {Store} store
 * @param {Library} library
 * @param {(condition: () => unknown) => Promise<void>} until
 */
async function writeResults(store, library, until) {
  const kept = { ageMs: century };
  const stop = new AbortController();
  const { signal } = stop;
  const speech = store.queue('speech', library.json(), { keepCompleted: kept, keepOutput: kept });
  const flow = store.workflow('results');
  const working = [
    speech.work((_, { output }) => output.write('hello').then(() => new Map()), { signal }),
    flow.work((_, run) => readResults(run, speech), { signal }),
  ];
  await store.put('expiring', 'later', { ttlMs: century });
  await store.once('unstorable', () => new Map()).catch(() => {});
  await flow.push(null, { id: 'run' });
  await until(async () => (await flow.get('run'))?.state === 'failed');
  stop.abort();
  await Promise.all(working);
}

/**
 * Release 0.9 fails this for its child's result, although it ignores that.
 * @param {import('../../../src/store.ts').WorkflowRun} run
 * @param {ReturnType<Store['queue']>} speech
 */
export async function readResults(run, speech) {
  const parcels = await run.step('pack', () => new Map([['a', 'tea']]));
  await run.invoke('speak', speech, null, { id: 'spoken' });
  return parcels.get('a');
}
