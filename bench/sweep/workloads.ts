/**
 * The workloads of bench/sweep.ts. Each runs at `size` and at ten times that, which is the
 * documented limit where there is one.
 */
import { json, type Store } from '../../src/store.ts';

export interface Workload {
  readonly size: number;
  /**
   * Sets up, and returns the function to measure, which does the same work for each of `count`
   * units.
   */
  prepare(store: Store, count: number): Promise<() => Promise<unknown>>;
}

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
const all = <Result>(count: number, call: (at: number) => Promise<Result>) =>
  Promise.all(numbers(count).map(call));

/** Keeps `lanes` calls in flight, so that batches have the same size for any `count`. */
async function each(count: number, call: (at: number) => Promise<unknown>, lanes = 50) {
  let next = 0;
  await all(lanes, async () => {
    while (next < count) await call(next++);
  });
}

class Countdown {
  #left = 0;
  #resolve = (): void => {};

  readonly hit = (): void => {
    if (--this.#left === 0) this.#resolve();
  };

  /** Runs `start`, and waits until `hit` has been called `count` times. */
  after(count: number, start: () => unknown): Promise<unknown> {
    this.#left = count;
    return Promise.all([new Promise<void>((resolve) => (this.#resolve = resolve)), start()]);
  }
}

/** A handler that returns once `count` calls of it are running. */
function barrier(count: number): () => Promise<void> {
  const arrived = new Countdown();
  const complete = arrived.after(count, () => {});
  return async () => {
    arrived.hit();
    await complete;
  };
}

/** Calls `onEach` for every item of `source`, until it ends or the store closes. */
async function follow(source: AsyncIterable<unknown>, onEach: () => void): Promise<void> {
  try {
    for await (const _ of source) onEach();
  } catch (error) {
    if (Object(error).code !== 'closing') throw error;
  }
}

/** Runs `round` once to create everything, and returns it so that its second run is measured. */
async function secondRound(round: () => Promise<unknown>): Promise<() => Promise<unknown>> {
  await round();
  return round;
}

const direct = (
  size: number,
  run: (store: Store, count: number) => Promise<unknown>,
): Workload => ({
  size,
  prepare: async (store, count) => () => run(store, count),
});

function drained(size: number, optionsOf: (at: number) => object): Workload {
  return direct(size, async (store, count) => {
    const queue = store.queue('q', json(), { groupConcurrency: 1 });
    const done = new Countdown();
    await each(count, (at) => queue.push(at, optionsOf(at)));
    await done.after(count, () => void queue.work(done.hit, { concurrency: 50 }));
  });
}

export const workloads: Record<string, Workload> = {
  queues: {
    size: 1_000,
    prepare(store, count) {
      const done = new Countdown();
      const queues = numbers(count).map((at) => store.queue(`q${at}`));
      for (const queue of queues) void queue.work(done.hit);
      return secondRound(() => done.after(count, () => all(count, (at) => queues[at]!.push(at))));
    },
  },
  groups: drained(1_000, (at) => ({ group: `g${at}` })),
  priorities: drained(1_000, (at) => ({ priority: (at * 7_919) % 10_007 })),
  'items with an id': drained(1_000, (at) => ({ id: `i${(at * 7_919) % 10_007}` })),
  'delayed items': drained(1_000, (at) => ({ delayMs: 1 + (at % 50) })),
  'running items': direct(1_000, async (store, count) => {
    const queue = store.queue('q');
    const ids = await all(count, (at) => queue.push(at));
    void queue.work(barrier(count), { concurrency: count });
    await queue.result(ids.at(-1)!);
  }),
  'workers of a queue': {
    size: 200,
    prepare(store, count) {
      const queue = store.queue('q');
      const done = new Countdown();
      for (const _ of numbers(count)) void queue.work(done.hit);
      return secondRound(() => done.after(count, () => each(count, (at) => queue.push(at))));
    },
  },
  steps: direct(100, async (store, count) => {
    const runs = store.workflow('w');
    void runs.work(async (_, run) => {
      for (const at of numbers(count)) await run.step(`s${at}`, () => at);
    });
    await runs.result(await runs.push(0));
  }),
  'waiters for results': {
    size: 1_000,
    async prepare(store, count) {
      const queue = store.queue('q');
      const ids = await all(count, (at) => queue.push(at));
      return () => {
        void queue.work(() => 1, { concurrency: 8 });
        return all(count, (at) => queue.result(ids[at]!));
      };
    },
  },
  'waiters for a lock': direct(100, (store, count) => all(count, () => store.lock('l', () => {}))),
  permits: direct(400, (store, count) => {
    const hold = barrier(count);
    return all(count, () => store.lock('s', hold, { permits: count }));
  }),
  'held locks': direct(400, (store, count) => {
    const hold = barrier(count);
    return all(count, (at) => store.lock(`l${at}`, hold));
  }),
  subscribers: {
    size: 500,
    async prepare(store, count) {
      const topic = store.topic('t');
      const seen = new Countdown();
      for (const _ of numbers(count)) void follow(topic.subscribe({ after: 0 }), seen.hit);
      return secondRound(() => each(3, (at) => seen.after(count, () => topic.publish(at)), 1));
    },
  },
  topics: {
    size: 500,
    prepare(store, count) {
      const topics = numbers(count).map((at) => store.topic(`t${at}`));
      const seen = new Countdown();
      for (const topic of topics) void follow(topic.subscribe({ after: 0 }), seen.hit);
      return secondRound(() =>
        seen.after(count, () => each(count, (at) => topics[at]!.publish(at))),
      );
    },
  },
  watches: {
    size: 300,
    async prepare(store, count) {
      const seen = new Countdown();
      const after = await store.put('start', '');
      for (const at of numbers(count))
        void follow(store.watch({ prefix: `${at}/`, after }), seen.hit);
      return secondRound(() =>
        seen.after(count, () => each(count, (at) => store.put(`${at}/k`, ''), 5)),
      );
    },
  },
  'keys with a TTL': direct(2_000, (store, count) =>
    each(count, (at) => store.put(`k${at}`, 'v', { ttlMs: 600_000 })),
  ),
  'rate limits': direct(5_000, (store, count) =>
    each(count, (at) => store.limit(`k${at}`, { points: 5, perMs: 600_000 })),
  ),
  'listed keys': {
    size: 2_000,
    async prepare(store, count) {
      await each(count, (at) => store.put(`k${at}`, 'v'), 500);
      return () => follow(store.entries(), () => {});
    },
  },
  'operations in a transaction': direct(2_000, (store, count) =>
    store.transaction((txn) => {
      for (const at of numbers(count)) txn.put(`k${at}`, 'v');
    }),
  ),
  'items in pushMany': direct(2_000, (store, count) =>
    store.queue('q').pushMany(numbers(count).map((value) => ({ value }))),
  ),
  'KiB of a payload': direct(600, async (store, count) => {
    const value = 'x'.repeat(1_024 * count);
    const queue = store.queue('q');
    void queue.work(() => {});
    await store.put('k', value);
    await store.get('k');
    await store.topic('t').publish(value);
    await queue.result(await queue.push(value));
  }),
  'KiB of a result': direct(25, (store, count) => {
    const queue = store.queue('q');
    void queue.work(() => 'x'.repeat(1_024 * count), { concurrency: 5 });
    return each(50, async (at) => queue.result(await queue.push(at)), 5);
  }),
  'bytes of a name': direct(100, (store, count) => {
    const queue = store.queue('q'.repeat(count));
    const nameOf = (at: number): string => `${at}`.padStart(count, 'x');
    return each(500, (at) => queue.push(at, { id: nameOf(at), group: nameOf(at) }));
  }),
};
