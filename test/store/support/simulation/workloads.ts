/** The continuous workload of a simulated fleet's instances, each on its own store. */
import { QuorateError } from '../../../../src/base/errors.ts';
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { type Held, json, type Store } from '../../../../src/store.ts';
import type { Invariants } from './invariants.ts';

/** One process of an instance. */
export interface Life {
  readonly name: string;
  readonly number: number;
  readonly clock: Clock;
  readonly store: Store;
}

/** The world that the workload runs in. */
export interface WorkloadHost {
  readonly nowMs: number;
  readonly random: SeededRandom;
  readonly promises: Invariants;
  isAlive(life: Life): boolean;
  /**
   * Whether the process could not have known that it lost a lock, for example because it was
   * paused.
   */
  isExcused(life: Life): boolean;
}

interface Ground {
  readonly world: WorkloadHost;
  readonly life: Life;
  isActive(): boolean;
}

type Work = (ground: Ground) => Promise<unknown>;

const limit = { points: 5, perMs: 3_000 };

/** Works under a lock, and makes a fenced write of its token. */
async function alone({ world, life }: Ground, name: string, held: Held): Promise<void> {
  const { signal, fencingToken } = held;
  const { promises } = world;
  promises.held(name, {
    who: `${life.name} ${life.number}`,
    fencingToken,
    excused: () => signal.aborted || !world.isAlive(life) || world.isExcused(life),
  });
  for (let i = 0; i < 3 && !signal.aborted; i++) {
    await life.store.put(`guard/${name}`, String(fencingToken), { holding: held });
    await new Promise<void>((resolve) => {
      life.clock.after(150 * world.random.fraction(), resolve);
    });
  }
  promises.released(name, fencingToken);
}

export const works: Readonly<Record<string, Work>> = {
  lock: (ground) => {
    const name = `lock ${ground.world.random.below(2)}`;
    return ground.life.store.lock(name, (held) => alone(ground, name, held), { waitMs: 3_000 });
  },

  lead: (ground) => ground.life.store.lead('first', (held) => alone(ground, 'lead', held)),

  async once({ world, life }) {
    const { store } = life;
    const name = `effects/${Math.floor(world.nowMs / 1_500)}`;
    const run = `${life.name} ${life.number} ${world.random.uint32()}`;
    const result = await store.once(name, ({ writes }) => {
      writes.put(name, run);
      return run;
    });
    world.promises.result(name, result);
  },

  async count({ world, life: { store } }) {
    const { counter } = world.promises;
    counter.unsure++;
    try {
      await store.counter('count').add();
      counter.added++;
      counter.unsure--;
    } catch (error) {
      if (error instanceof QuorateError && !error.maybeApplied) counter.unsure--;
      throw error;
    }
  },

  async transfer({ world, life: { store } }) {
    const [from, to] = [world.random.below(3), world.random.below(3)].map(String);
    await store.keyspace('accounts/', json<number>()).transaction(async (txn) => {
      txn.put(from!, ((await txn.get(from!)) ?? 0) - 1);
      txn.put(to!, ((await txn.get(to!)) ?? 0) + 1);
    });
  },

  async limit({ world, life: { store } }) {
    const { allowed, resetAt } = await store.limit('all', limit);
    if (allowed) world.promises.allowed(resetAt, limit.points);
  },

  async push({ world, life }) {
    const { store } = life;
    const item = `${life.name}-${life.number}-${world.random.uint32()}`;
    await store.queue('items', json<string>()).push(item);
    world.promises.pushed.add(item);
  },

  async queue({ world, life, isActive }) {
    const { store } = life;
    const controller = new AbortController();
    const options = { attempts: 1_000, retryMs: 100, visibilityMs: 5_000 };
    const queue = store.queue('items', json<string>(), options);
    const working = queue.work((item, { writes }) => writes.put(`items/${item}`, life.name), {
      signal: controller.signal,
      concurrency: 2,
    });
    // Runs until the workload is stopped.
    const look = async (): Promise<void> => {
      while (isActive() || (await queue.size().catch(() => 1)) > 0) {
        await new Promise<void>((resolve) => void life.clock.after(500, resolve));
        if (!world.isAlive(life)) return;
      }
      controller.abort();
    };
    await Promise.all([working, look()]);
  },

  async schedule({ life, isActive }) {
    const { store } = life;
    const schedule = store.schedule('tick', '* * * * * *', ({ time, writes }) => {
      writes.put(`ticks/${time.toISOString()}`, life.name);
    });
    while (isActive()) {
      await new Promise<void>((resolve) => void life.clock.after(500, resolve));
    }
    await schedule.stop();
  },

  async listen({ world, life, isActive }) {
    const { store } = life;
    const { told } = world.promises;
    const mine = told.get(life.name) ?? { next: 0, changes: [] };
    told.set(life.name, mine);
    const controller = new AbortController();
    const options = { prefix: 'guard/', after: mine.next, signal: controller.signal };
    const look = (): void => {
      if (isActive()) life.clock.after(500, look);
      else controller.abort();
    };
    look();
    for await (const { revision, key } of store.watch(options)) {
      // A killed instance can still be running here, concurrently with its successor.
      if (!world.isAlive(life)) return;
      if (revision <= mine.next)
        world.promises.wrong.push(`${life.name} was told twice of ${revision}`);
      mine.next = revision;
      mine.changes.push(`${revision} ${key}`);
    }
  },
};
