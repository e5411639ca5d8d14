/** Items that were running during a crash rerun all at once, then in halves, and at last alone. */
import { describe, expect, it } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { json, type QueueOptions, type Store } from '../../../src/store.ts';
import { fail, forever, items, numbers, rig, whenAborted } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

const minuteMs = 60_000;
const patient = { visibilityMs: Number.POSITIVE_INFINITY };

interface Process {
  readonly store: Store;
  /** Never settles. */
  crash(): Promise<never>;
  /** Like `t.sleep`, but never settles if the process crashes meanwhile. */
  sleep(durationMs: number): Promise<void>;
}

/** Processes that a supervisor restarts a second after they crash. */
function fleet(mode: (typeof modes)[number] = 'native') {
  const t = rig(mode, patient);
  const supervise = (main: (process: Process) => void): void => {
    const store = t.cluster.open();
    let isDead = false;
    main({
      store,
      crash() {
        if (!isDead) {
          t.cluster.crash(store);
          void t.sleep(1_000).then(() => supervise(main));
        }
        isDead = true;
        return forever();
      },
      sleep: (durationMs) => t.sleep(durationMs).then(() => (isDead ? forever() : undefined)),
    });
  };
  /** Starts a worker whose items never end, crashes it, and returns how many it had started. */
  const crashWorker = async (options: QueueOptions = {}): Promise<number> => {
    const store = t.cluster.open();
    let started = 0;
    const queue = store.queue('q', json(), { ...patient, ...options });
    void queue.work(() => ++started && forever(), { concurrency: 40 });
    await t.pass(100);
    t.cluster.crash(store);
    await t.pass(5_000);
    return started;
  };
  const failed = async (name = 'q') =>
    (await all(t.other.queue(name).failed())).map(({ value }) => value);
  return { ...t, supervise, crashWorker, failed };
}

it.each(modes)(
  'in %s mode, items rerun at full concurrency after their first crash',
  async (mode) => {
    const t = fleet(mode);
    await t.queue.pushMany(items(16));
    expect([await t.crashWorker(), await t.crashWorker()]).toEqual([16, 16]);
    expect(t.logged()).toContainEqual({ queue: 'q', count: 16 });
  },
);

it.each(modes)('in %s mode, a last attempt runs alone even after one crash', async (mode) => {
  const t = fleet(mode);
  await t.queue.pushMany(items(16));
  const options = { attempts: 2 };
  expect([await t.crashWorker(options), await t.crashWorker(options)]).toEqual([16, 1]);
});

it("on plain etcd, further crashes halve the worker's slots, and the last attempt runs alone", async () => {
  const t = fleet('optimistic');
  await t.queue.pushMany(items(40));
  const started: number[] = [];
  for (const _ of numbers(5)) started.push(await t.crashWorker());
  expect(started).toEqual([40, 40, 20, 10, 1]);
});

it('further crashes halve how many suspects share a process, and regular items fill the other slots', async () => {
  const t = fleet();
  await t.queue.pushMany(items(16));
  await t.crashWorker();
  await t.crashWorker();
  expect(await t.crashWorker()).toBe(8);
  // The half that did not crash goes first.
  await t.queue.push('regular');
  const running = new Set<unknown>();
  const sizes: number[] = [];
  void t.queue.work(
    async (value) => {
      running.add(value);
      await t.sleep(10_000);
      running.delete(value);
    },
    { concurrency: 40 },
  );
  for (const _ of numbers(4)) {
    await t.pass(5_000);
    sizes.push(running.size);
    await t.pass(5_000);
  }
  expect(sizes).toEqual([9, 4, 4, 0]);
  expect(t.records().filter((key) => /^#(trials|turns|suspects)/.test(key))).toEqual([]);
});

it.each(numbers(12))(
  'a poison item starts `attempts` times, and no item of any queue fails with it (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const between = (min: number, max: number) => min + (random.uint32() % (max - min + 1));
    const t = fleet();
    const attempts = { q: between(2, 6), other: between(2, 6) };
    const values: (number | string)[] = numbers(between(1, 20));
    values.splice(between(0, values.length), 0, 'poison');
    await t.queue.pushMany(values.map((value) => ({ value })));
    await t.store.queue('other').pushMany(items(between(0, 8)));
    const [fuseMs, concurrency] = [between(0, 3_000), between(2, 12)];
    let starts = 0;
    for (const _ of numbers(between(1, 3)))
      t.supervise(({ store, crash, sleep }) => {
        const handler = async (value: unknown) => {
          if (value !== 'poison') return sleep(between(1_000, 9_000));
          starts++;
          return sleep(fuseMs).then(crash);
        };
        for (const name of ['q', 'other'] as const)
          void store
            .queue(name, json(), { attempts: attempts[name] })
            .work(handler, { concurrency });
      });
    const size = async () => (await t.queue.size()) + (await t.store.queue('other').size());
    while ((await size()) > 0 && t.now() < 20 * minuteMs) await t.pass(10_000);
    expect([await size(), await t.failed(), await t.failed('other')]).toEqual([0, ['poison'], []]);
    expect(starts).toBe(attempts.q);
  },
);

describe('a last attempt that runs for longer than five minutes', () => {
  it.each([1, 5])(
    'stops excluding regular items and other suspects (two workers of concurrency %i)',
    async (concurrency) => {
      const t = fleet();
      const options = { ...patient, attempts: 2 };
      await t.queue.pushMany(['hangs', 'a', 'b'].map((value) => ({ value })));
      await t.crashWorker(options);
      const handler = (value: unknown) => (value === 'hangs' ? forever() : t.seen.push(value));
      for (const store of concurrency === 1 ? [t.store, t.other] : [t.store])
        void store.queue('q', json(), options).work(handler, { concurrency });
      await t.pass(4 * minuteMs);
      await t.queue.push('new');
      await t.pass(1_000);
      expect(t.seen).toEqual(concurrency === 1 ? ['a', 'b', 'new'] : []);
      await t.pass(minuteMs + 5_000);
      expect(t.seen).toEqual(concurrency === 1 ? ['a', 'b', 'new'] : ['new', 'a', 'b']);
    },
  );

  it.each([
    ['quickly', 1_000],
    ['after 7 minutes', 7 * minuteMs],
  ])('survives a neighbour that crashes %s, which is still dead-lettered', async (_, fuseMs) => {
    const t = fleet();
    const options = { ...patient, attempts: 2 };
    await t.queue.pushMany(['long', 'poison'].map((value) => ({ value })));
    await t.crashWorker(options);
    t.supervise(({ store, crash, sleep }) => {
      const handler = (value: unknown) =>
        value === 'long' ? forever() : sleep(fuseMs).then(crash);
      void store.queue('q', json(), options).work(handler, { concurrency: 2 });
    });
    while ((await t.failed()).length === 0 && t.now() < 60 * minuteMs) await t.pass(minuteMs);
    await t.pass(5_000);
    expect([await t.failed(), (await t.queue.counts()).running]).toEqual([['poison'], 1]);
  });
});

it('a poison item is dead-lettered although its worker is always busy with long items', async () => {
  const t = fleet();
  const options = { ...patient, attempts: 3 };
  await t.queue.pushMany([{ value: 'poison' }, ...items(100)]);
  let starts = 0;
  t.supervise(({ store, crash, sleep }) => {
    const handler = (value: unknown) =>
      value === 'poison' ? sleep(++starts).then(crash) : sleep(7 * minuteMs);
    void store.queue('q', json(), options).work(handler, { concurrency: 2 });
  });
  while ((await t.failed()).length === 0 && t.now() < 120 * minuteMs) await t.pass(minuteMs);
  expect([await t.failed(), starts]).toEqual([['poison'], 3]);
});

it.each([
  [2, []],
  [1, ['neighbour']],
])(
  'a known poison item crashes beside the last of %i attempts of a regular item, which dead-letters %j',
  async (attempts, expected) => {
    const t = fleet();
    await t.queue.push('poison');
    await t.crashWorker();
    await t.queue.push('neighbour', { id: 'n', attempts });
    t.supervise(({ store, crash, sleep }) => {
      const handler = (value: unknown, { attempt }: { attempt: number }) => {
        if (value === 'poison') return sleep(2_000).then(crash);
        return attempt < attempts ? fail() : sleep(5_000);
      };
      void store.queue('q').work(handler, { concurrency: 2 });
    });
    await t.pass(2 * minuteMs);
    expect([await t.queue.size(), await t.failed()]).toEqual([0, [...expected, 'poison']]);
  },
);

it('a suspect whose group is full does not hold up the others', async () => {
  const t = fleet();
  await t.queue.pushMany([...'aab'].map((group, at) => ({ value: group + at, group })));
  await t.crashWorker();
  const queue = t.store.queue('q', json(), { ...patient, groupConcurrency: 1 });
  void queue.work((value) => t.seen.push(value) && forever(), { concurrency: 3 });
  await t.pass(100);
  expect(t.seen).toEqual(['a0', 'b2']);
});

describe('workflows', () => {
  it('an outage that outlasts the visibility timeout, but not the session, does not fail a run', async () => {
    const t = fleet();
    const flow = t.store.workflow('q', json(), { attempts: 1, visibilityMs: 500 });
    const id = await flow.push(0);
    void flow.work((_, run) => run.step('s', () => t.sleep(100).then(() => t.seen.push(0))));
    await t.pass(0);
    t.cluster.setConnected(t.store, false);
    await t.pass(2_000);
    t.cluster.setConnected(t.store, true);
    expect(await t.within(5_000, t.remote.result(id))).toBe(1);
  });

  it("a step's last attempt survives a poison step that joins it after five minutes", async () => {
    const t = fleet();
    await t.queue.pushMany(['long', 'poison'].map((value) => ({ value })));
    t.supervise(({ store, crash, sleep }) => {
      const work = (value: unknown) =>
        value === 'long' ? sleep(7 * minuteMs) : sleep(10).then(crash);
      void store
        .workflow('q', json(), patient)
        .work((value, run) => run.step('s', () => work(value), { attempts: 2 }), {
          concurrency: 2,
        });
    });
    while ((await t.queue.size()) > 0 && t.now() < 30 * minuteMs) await t.pass(minuteMs);
    expect([await t.queue.size(), await t.failed()]).toEqual([0, ['poison']]);
  });

  it('a recorded step ends the suspicion, so crashes in different steps do not add up', async () => {
    const t = fleet();
    await t.queue.pushMany(items(8));
    const started: number[] = [];
    for (const round of numbers(4)) {
      const store = t.cluster.open();
      started.push(0);
      void store.workflow('q', json(), { attempts: 1 }).work(
        async (_, run) => {
          for (const at of numbers(4)) {
            const work = () => (at === round ? ++started[round]! && forever() : undefined);
            await run.step(`s${at}`, work, { attempts: 5 });
          }
        },
        { concurrency: 8 },
      );
      await t.pass(100);
      t.cluster.crash(store);
      await t.pass(5_000);
    }
    expect(started).toEqual([8, 8, 8, 8]);
  });

  it('a recorded step lets other items start beside a last attempt', async () => {
    const t = fleet();
    const options = { ...patient, attempts: 2 };
    await t.queue.push('suspect');
    await t.crashWorker(options);
    await t.queue.push('regular');
    void t.store.queue('q', json(), options).work(
      async (value, run) => {
        t.seen.push([value, t.now() >= 15_100]);
        await run.step('s', () => t.sleep(10_000));
        await forever();
      },
      { concurrency: 2 },
    );
    await t.pass(11_000);
    expect(t.seen).toEqual([
      ['suspect', false],
      ['regular', true],
    ]);
  });

  it.each([2, 5])(
    "the last of a step's %i attempts runs alone, so only the poison step fails",
    async (attempts) => {
      const t = fleet();
      await t.queue.pushMany([0, 1, 'poison', 2, 3].map((value) => ({ value })));
      let starts = 0;
      t.supervise(({ store, crash, sleep }) => {
        const work = (value: unknown) =>
          value === 'poison' ? sleep(++starts).then(crash) : sleep(5_000);
        void store
          .workflow('q', json())
          .work((value, run) => run.step('s', () => work(value), { attempts }), { concurrency: 5 });
      });
      await t.pass(2 * minuteMs);
      expect([await t.queue.size(), await t.failed(), starts]).toEqual([0, ['poison'], attempts]);
    },
  );

  it.each([
    ['between the end of its session and of its lease', 30_000, 3_300],
    ['after its lease has expired', 30_000, 9_000],
    ['although its visibility timeout ends before its lease', 1_000, 9_000],
  ])(
    'a run with one attempt goes on after an outage that ends %s',
    async (_, visibilityMs, outageMs) => {
      const t = fleet();
      const flow = t.store.workflow('q', json(), { attempts: 1, visibilityMs });
      const id = await flow.push(0);
      void flow.work(async (_, run) => {
        const work = ({ signal }: { signal: AbortSignal }) =>
          t.seen.push('start') > 1 || whenAborted(signal);
        await run.step('s', work, {
          attempts: 3,
          timeoutMs: visibilityMs / 2 + (visibilityMs > 1_000 ? 1 : 0),
        });
        return 'done';
      });
      await t.pass(0);
      t.cluster.setConnected(t.store, false);
      await t.pass(outageMs);
      t.cluster.setConnected(t.store, true);
      expect(await t.within(30_000, t.remote.result(id))).toBe('done');
    },
  );
});

it('a handler that a lost session interrupts counts as crashed, not as failed', async () => {
  const t = fleet();
  const id = await t.queue.push(0);
  const stop = new AbortController();
  void t.queue.work((_, { signal }) => whenAborted(signal), { signal: stop.signal });
  await t.pass(0);
  t.cluster.setConnected(t.store, false);
  await t.pass(3_300);
  stop.abort();
  t.cluster.setConnected(t.store, true);
  await t.pass(800);
  expect(await t.remote.get(id)).toMatchObject({
    state: 'waiting',
    attempts: 1,
    error: expect.stringContaining('died or lost its session'),
  });
});
