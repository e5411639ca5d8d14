/** Handlers that return after a shutdown or their worker's stop. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { type ItemRun, memoryStore, type Store } from '../../../src/store.ts';
import { rig, whenAborted } from '../support/rig.ts';

type Rig = ReturnType<typeof rig>;
type Body = (t: Rig, signal: AbortSignal) => Promise<unknown>;

const loop: Body = async (t, signal) => {
  while (!signal.aborted) await t.sleep(100);
};
const seeing: Record<string, Body> = {
  'polls `aborted`': loop,
  'reads `reason`': async (t, signal) => {
    while (signal.reason === undefined) await t.sleep(100);
  },
  'catches throwIfAborted()': (t, signal) =>
    t
      .sleep(1_500)
      .then(() => signal.throwIfAborted())
      .catch(() => {}),
  'has a listener': (_, signal) =>
    new Promise((resolve) => (signal.onabort = () => resolve('half'))),
  'catches an aborted call': (_, signal) => whenAborted(signal).catch(() => {}),
  'listens to a derived signal': (_, signal) =>
    whenAborted(AbortSignal.any([signal])).catch(() => {}),
  'polls a derived signal': (t, signal) => loop(t, AbortSignal.any([signal])),
  'derives a signal for each call': async (t, signal) => {
    while (!AbortSignal.any([signal]).aborted) await t.sleep(100);
  },
};
const notSeeing: Record<string, Body> = {
  'derives a signal, and never looks': async (t, signal) => {
    const derived = AbortSignal.any([signal]);
    await t.sleep(1_500);
    return derived instanceof AbortSignal;
  },
  'never looks': (t) => t.sleep(1_500),
  'looked only before': (t, signal) => t.sleep(signal.aborted ? 0 : 1_500),
};
const bodies = [
  ...Object.entries(seeing).map(([name, body]) => [name, body, true] as const),
  ...Object.entries(notSeeing).map(([name, body]) => [name, body, false] as const),
];

/** Stops the first instance a second after the work has begun. */
async function stopSoon(t: Rig, stop: () => unknown = () => t.store.close()): Promise<void> {
  await t.pass(1_000);
  void stop();
  await t.pass(2_000);
}

describe.each(bodies)('a handler that %s, and returns', (_, body, runsAgain) => {
  it.each(['shutdown', 'stop'])('of a job, at a %s', async (how) => {
    const t = rig();
    const stop = new AbortController();
    const handler = (_: unknown, { signal, writes }: ItemRun) =>
      body(t, signal).then(() => writes.put('done', 'yes'));
    void t.queue.work(handler, { signal: stop.signal });
    await t.queue.push(1, { id: 'job' });
    await stopSoon(t, how === 'stop' ? () => stop.abort() : undefined);
    expect(await t.remote.get('job')).toMatchObject(
      runsAgain ? { state: 'waiting', attempts: 0 } : { state: 'completed' },
    );
    expect(await t.other.get('done')).toBe(runsAgain ? undefined : 'yes');
  });

  it.each(['its own', "the run's"])('of a step, with %s signal', async (whose) => {
    const t = rig();
    void t.store
      .workflow('w')
      .work((_, run) =>
        run.step('s', (step) =>
          body(t, (whose === 'its own' ? step : run).signal).then(() => 'first'),
        ),
      );
    await t.store.workflow('w').push(1, { id: 'run' });
    await stopSoon(t);
    void t.other.workflow('w').work((_, run) => run.step('s', () => 'second'));
    expect(await t.within(1_000, t.other.workflow('w').result('run'))).toBe(
      runsAgain ? 'second' : 'first',
    );
  });

  it('of a lock inside a job', async () => {
    const t = rig();
    void t.queue.work(() => t.store.lock('l', ({ signal }) => body(t, signal)));
    await t.queue.push(1, { id: 'job' });
    await stopSoon(t);
    expect((await t.remote.get('job'))?.state).toBe(runsAgain ? 'waiting' : 'completed');
  });

  it.each([
    ['lock', 'shutdown'],
    ['lock', 'stop'],
    ['once', 'shutdown'],
    ['once', 'stop'],
  ] as const)("of %s() that was given the job's signal, at a %s", async (method, how) => {
    const t = rig();
    const stop = new AbortController();
    const work = ({ signal }: { signal: AbortSignal }) => body(t, signal).then(() => 'done');
    void t.queue.work(
      (_, { signal }) =>
        method === 'lock'
          ? t.store.lock('a', work, { signal })
          : t.store.once('a', work, { signal }),
      { signal: stop.signal },
    );
    await t.queue.push(1, { id: 'job' });
    await stopSoon(t, how === 'stop' ? () => stop.abort() : undefined);
    expect((await t.remote.get('job'))?.state).toBe(runsAgain ? 'waiting' : 'completed');
  });

  it.each(['alone', 'in a job'])('of once(), %s', async (where) => {
    const t = rig();
    const once = (given?: AbortSignal) =>
      t.store.once('o', ({ signal }) => body(t, given ?? signal).then(() => 'first'));
    const first = where === 'alone' ? once().catch(({ code }) => code) : undefined;
    if (first === undefined) void t.queue.work((_, { signal }) => once(signal));
    await t.queue.push(1);
    await stopSoon(t);
    if (first !== undefined) expect(await first).toBe(runsAgain ? 'closing' : 'first');
    expect(await t.other.once('o', () => 'second')).toBe(runsAgain ? 'second' : 'first');
  });

  it('of a scheduled run', async () => {
    const t = rig();
    const schedule = (store: Store, work: (signal: AbortSignal) => unknown) =>
      store.schedule('s', '0 0 1 1 *', ({ signal }) => work(signal));
    schedule(t.store, (signal) => body(t, signal));
    await t.pass(100);
    await t.store.runSchedule('s');
    await stopSoon(t);
    schedule(t.other, () => t.seen.push('again'));
    await t.pass(1_000);
    expect(t.seen).toEqual(runsAgain ? ['again'] : []);
  });
});

it.each([
  ['with its writes after the stop', 'completed'],
  ['directly after the stop', 'completed'],
  ['with its writes, later', 'completed'],
  ['to its own queue, later', 'completed'],
  ['as part of its work', 'waiting'],
])('a job that pushes %s is %s', async (how, state) => {
  const t = rig();
  const rest = t.store.queue('rest');
  void t.queue.work(async (_, { signal, writes }) => {
    void whenAborted(signal).catch(() => {});
    while (!signal.aborted) {
      await t.sleep(300);
      if (how === 'as part of its work') await rest.push(1);
    }
    if (how.endsWith('later')) await t.sleep(100);
    if (how.startsWith('to its')) await t.queue.push(2);
    if (how.startsWith('with')) writes.push(rest, 1);
    if (how.startsWith('directly')) await rest.push(1);
  });
  await t.queue.push(1, { id: 'job' });
  await stopSoon(t);
  expect((await t.remote.get('job'))?.state).toBe(state);
});

it.each(['a request', 'a job'])(
  'a push of %s in a borrowed context is no follow-up',
  async (who) => {
    const t = rig();
    const rest = t.store.queue('rest');
    let next = (): unknown => rest.push(1);
    void t.queue.work(
      async (value, { signal, writes }) => {
        if (value === 'other') next = () => writes.push(t.queue, 'rest');
        await loop(t, signal);
        await t.sleep(100);
        if (value === 'lender') await next();
        else await t.sleep(200);
      },
      { concurrency: 2 },
    );
    await t.queue.push('lender', { id: 'lender' });
    if (who === 'a job') await t.queue.push('other', { id: 'other' });
    await stopSoon(t);
    expect((await t.remote.get('lender'))?.state).toBe('waiting');
    if (who === 'a job') expect((await t.remote.get('other'))?.state).toBe('completed');
  },
);

type Push = (t: Rig) => Promise<unknown>;

describe.each<[string, Push]>([
  ['push()', (t) => t.queue.push('rest', { id: 'rest' })],
  ['pushMany()', (t) => t.queue.pushMany([{ value: 'rest', id: 'rest' }])],
  ['a transaction', (t) => t.store.transaction((txn) => txn.push(t.queue, 'rest', { id: 'rest' }))],
])('a follow-up by %s', (_, push) => {
  it.each<[string, string, Body]>([
    [
      'is made on reading the signal',
      'completed',
      async (t, signal) => {
        while (!signal.aborted) await t.sleep(100);
        await push(t);
        await t.sleep(100);
      },
    ],
    [
      'is made on reading the signal in a lock',
      'completed',
      (t, signal) =>
        t.store.lock('l', async () => {
          while (!signal.aborted) await t.sleep(100);
          await push(t);
        }),
    ],
    [
      'is made between other calls, after reading the signal',
      'completed',
      async (t, signal) => {
        while (!signal.aborted) await t.sleep(100);
        await t.store.put('progress', 'half');
        await push(t);
        await t.sleep(100);
      },
    ],
    ['ends the handler', 'completed', (t, signal) => loop(t, signal).then(() => push(t))],
    [
      'ends a lock',
      'completed',
      (t, signal) => t.store.lock('l', () => loop(t, signal).then(() => push(t))),
    ],
    [
      'is made in a later lock',
      'completed',
      (t, signal) => loop(t, signal).then(() => t.store.lock('l', () => push(t))),
    ],
    ['ends a catch', 'completed', (t, signal) => whenAborted(signal).catch(() => push(t))],
    [
      'is made in a catch, before a cleanup',
      'completed',
      (t, signal) =>
        whenAborted(signal)
          .catch(() => push(t))
          .finally(() => t.sleep(100)),
    ],
    [
      'comes before another look at the signal',
      'waiting',
      (t, signal) =>
        whenAborted(signal)
          .catch(() => push(t))
          .then(() => signal.aborted),
    ],
  ])('that %s leaves the job %s', async (_, state, body) => {
    const t = rig();
    const stop = new AbortController();
    void t.queue.work((_, { signal }) => body(t, signal), { signal: stop.signal });
    await t.queue.push(1, { id: 'job' });
    await stopSoon(t, () => stop.abort());
    expect((await t.remote.get('job'))?.state).toBe(state);
    expect((await t.remote.get('rest'))?.state).toBe('waiting');
  });
});

it.each(['at once', 'later'])('a follow-up that is pushed %s need not be awaited', async (when) => {
  const t = rig();
  void t.queue.work(async (_, { signal }) => {
    while (!signal.aborted) await t.sleep(100);
    if (when === 'later') await t.store.put('progress', 'half');
    void t.queue.push(2, { id: 'rest' });
  });
  await t.queue.push(1, { id: 'job' });
  await stopSoon(t);
  const states = [await t.remote.get('job'), await t.remote.get('rest')].map((it) => it?.state);
  expect(states).toEqual(['completed', 'waiting']);
});

it.each([
  ['shutdown', 'q', 'completed'],
  ['stop', 'q', 'completed'],
  ['stop', 'another', 'waiting'],
])('at a %s, a listener that pushes to queue %s leaves the job %s', async (how, name, state) => {
  const t = rig();
  const stop = new AbortController();
  const queue = name === 'another' ? t.store.queue(name) : t.queue;
  void t.queue.work(
    (_, { signal }) => new Promise((resolve) => (signal.onabort = () => resolve(queue.push(2)))),
    { signal: stop.signal },
  );
  await t.queue.push(1, { id: 'job' });
  await stopSoon(t, how === 'stop' ? () => stop.abort() : undefined);
  expect((await t.remote.get('job'))?.state).toBe(state);
});

it.each([
  ['pushes', 'completed'],
  ['only returns', 'waiting'],
])("a listener on a step's signal that %s leaves the job %s", async (what, state) => {
  const t = rig();
  const listener = () => what === 'pushes' && t.queue.push(2);
  void t.queue.work((_, run) =>
    run.step(
      's',
      ({ signal }) => new Promise((resolve) => (signal.onabort = () => resolve(listener()))),
    ),
  );
  await t.queue.push(1, { id: 'job' });
  await stopSoon(t);
  expect((await t.remote.get('job'))?.state).toBe(state);
});

it('a push that fails is no follow-up', async () => {
  const t = rig();
  void t.queue.work(async (_, { signal }) => {
    while (!signal.aborted) await t.sleep(100);
    await t.queue.push(2, { id: 'job', ifExists: 'throw' }).catch(() => {});
  });
  await t.queue.push(1, { id: 'job' });
  await stopSoon(t);
  expect((await t.remote.get('job'))?.state).toBe('waiting');
});

it.each([
  ['ignore', 1],
  ['replace-finished', 1],
  ['replace', 2],
] as const)("a push of its own id with '%s' leaves work to do", async (ifExists, value) => {
  for (const how of ['directly', 'in a batch', 'with its writes']) {
    const t = rig();
    const own = { id: 'job', ifExists };
    void t.queue.work(async (_, { signal, writes }) => {
      while (!signal.aborted) await t.sleep(100);
      if (how === 'directly') await t.queue.push(2, own);
      else if (how === 'in a batch') await t.queue.pushMany([{ value: 2, ...own }]);
      else writes.push(t.queue, 2, own);
    });
    await t.queue.push(1, { id: 'job' });
    await stopSoon(t);
    expect(await t.remote.get('job'), how).toMatchObject({ state: 'waiting', value });
  }
});

/** Runs one task at a time, and starts each in the async context of the one before. */
function newPool() {
  const tasks: (() => Promise<void>)[] = [];
  const drain = async (): Promise<void> => {
    for (; tasks.length > 0; tasks.shift()) await tasks[0]!();
  };
  return (task: () => Promise<unknown>) =>
    new Promise((resolve) => {
      if (tasks.push(async () => resolve(await task())) === 1) void drain();
    });
}

it.each(['is unanswered', 'is bound'])("a pool's push that %s is no follow-up", async (how) => {
  for (const sees of ['in the pool', 'after it', 'by a listener']) {
    const t = rig();
    const [pool, stop] = [newPool(), new AbortController()];
    void t.queue.work(
      async (_, { signal }) => {
        if (sees === 'by a listener') signal.onabort = () => {};
        await pool(() => t.sleep(1_500).then(() => sees === 'in the pool' && signal.aborted));
        if (sees === 'after it') t.seen.push(signal.aborted);
        if (how === 'is bound') await t.sleep(100);
      },
      { signal: stop.signal },
    );
    await t.queue.push(1, { id: 'job' });
    await t.pass(100);
    const push = () => t.queue.push(2, { id: 'other' });
    void pool(how === 'is bound' ? AsyncLocalStorage.bind(push) : push);
    await stopSoon(t, () => stop.abort());
    const states = [await t.remote.get('job'), await t.remote.get('other')].map((it) => it?.state);
    expect(states, sees).toEqual(['waiting', 'waiting']);
  }
});

it('a step that finishes beside one that saw the stop is recorded', async () => {
  const t = rig();
  const work = (store: Store, body: Body) =>
    void store
      .workflow('w')
      .work((_, run) =>
        Promise.all([
          run.step('charge', () => t.sleep(1_500).then(() => t.seen.push('charged'))),
          run.step('send', ({ signal }) => body(t, signal).then(() => t.seen.push('sent'))),
        ]),
      );
  work(t.store, loop);
  await t.store.workflow('w').push(1);
  await stopSoon(t);
  work(t.other, async () => {});
  await t.pass(2_000);
  expect(t.seen).toEqual(['sent', 'charged', 'sent']);
});

it('a scheduled run that stops its own schedule has finished', async () => {
  const t = rig();
  const job = t.store.schedule('s', '* * * * *', async ({ signal }) => {
    await job.stop();
    t.seen.push(signal.aborted);
  });
  await t.pass(61_000);
  expect([t.seen, (await t.other.jobs())[0]?.last?.attempts]).toEqual([[true], 1]);
});

describe('an attempt without progress', () => {
  it('may take an hour by default, and is logged less and less often', async () => {
    const t = rig();
    void t.queue.work((_, { signal }) => whenAborted(signal));
    await t.queue.push(1, { id: 'job' });
    await t.pass(3_599_000);
    expect(await t.remote.get('job')).toMatchObject({ state: 'running', attempts: 1 });
    const logged = t.cluster.lines.filter(({ text }) => text.includes('without progress'));
    expect(logged.map(({ fields }) => fields)).toMatchObject(
      [1, 2, 4, 8, 16, 32].map((minutes) => ({ id: 'job', quietMs: minutes * 60_000 })),
    );
    await t.pass(1_500);
    expect((await t.remote.get('job'))?.error).toContain('visibility timeout');
  });

  it('is not logged if it reports progress, or if the program has set its timeout', async () => {
    const t = rig('native', { visibilityMs: 600_000 });
    void t.queue.work(() => t.sleep(200_000));
    void t.store.queue('reporting').work(async (_, { progress }) => {
      for (let step = 0; step < 5; step++) await t.sleep(40_000).then(() => progress(step));
    });
    await Promise.all([t.queue.push(1), t.store.queue('reporting').push(1)]);
    await t.pass(201_000);
    expect(t.cluster.lines).toEqual([]);
  });
});

it.each<[string, (response: ServerResponse) => unknown, boolean, string]>([
  ['has ended', (response) => response.end('ok'), true, 'completed'],
  ['has ended with an unread body', (response) => response.end('ok'), false, 'completed'],
  ['awaits its response', () => {}, true, 'waiting'],
  ['reads its body', (response) => response.write('half'), true, 'waiting'],
])('a job returns after a stop, and its fetch() %s', async (_, respond, reads, state) => {
  const server = createServer((_, response) => respond(response)).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  await using store = memoryStore();
  const [queue, stop, gate] = [store.queue('q'), new AbortController(), Promise.withResolvers()];
  const [responded, read] = [vi.fn(), vi.fn()];
  const working = queue.work(
    async (_, { signal }) => {
      await fetch(`http://127.0.0.1:${Object(server.address()).port}`, { signal })
        .then((response) => responded() ?? (reads && response.text()))
        .then(read, () => {});
      await gate.promise;
    },
    { signal: stop.signal },
  );
  await Promise.all([once(server, 'request'), queue.push('job', { id: 'job' })]);
  if (respond.length > 0)
    await vi.waitFor(() => expect(state === 'completed' ? read : responded).toBeCalled(), 60_000);
  stop.abort();
  await store.advance(1);
  gate.resolve(undefined);
  await working;
  expect(await queue.get('job')).toMatchObject({ state });
});

it.each([undefined, 'deploy'])(
  'a job whose fetch() is still connecting runs again (%s)',
  async (reason) => {
    await using store = memoryStore();
    const [queue, stop] = [store.queue('q'), new AbortController()];
    const dispatch = vi.fn(() => true);
    const working = queue.work(
      (_, { signal }) =>
        fetch('http://127.0.0.1', { signal, dispatcher: Object({ dispatch }) }).catch(() => {}),
      { signal: stop.signal },
    );
    await queue.push('job', { id: 'job' });
    await vi.waitFor(() => expect(dispatch).toBeCalled(), 60_000);
    stop.abort(reason);
    await working;
    expect(await queue.get('job')).toMatchObject({ state: 'waiting' });
    expect(stop.signal.reason.stack).not.toBe('');
  },
);
