/** The continuous workload of a simulated service's instances, each on its own store. */
import { QuorateError } from '../../../../src/base/errors.ts';
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { type Held, json, type Store } from '../../../../src/store.ts';
import type { Invariants } from './invariants.ts';

/** One process of an instance. */
export interface Incarnation {
  readonly name: string;
  readonly number: number;
  readonly clock: Clock;
  readonly store: Store;
}

/** The world that the workload runs in. */
export interface WorkloadHost {
  readonly nowMs: number;
  readonly random: SeededRandom;
  readonly invariants: Invariants;
  isAlive(incarnation: Incarnation): boolean;
  /**
   * Whether the process could not have known that it lost a lock, for example because it was
   * paused.
   */
  isExcused(incarnation: Incarnation): boolean;
}

interface WorkloadContext {
  readonly world: WorkloadHost;
  readonly incarnation: Incarnation;
  isActive(): boolean;
}

type Work = (context: WorkloadContext) => Promise<unknown>;

const limit = { points: 5, perMs: 3_000 };

/** Works under a lock, and makes a fenced write of its token. */
async function holdExclusively(
  { world, incarnation }: WorkloadContext,
  name: string,
  held: Held,
): Promise<void> {
  const { signal, fencingToken } = held;
  const { invariants } = world;
  invariants.held(name, {
    who: `${incarnation.name} ${incarnation.number}`,
    fencingToken,
    excused: () => signal.aborted || !world.isAlive(incarnation) || world.isExcused(incarnation),
  });
  for (let i = 0; i < 3 && !signal.aborted; i++) {
    await incarnation.store.put(`guard/${name}`, String(fencingToken), { holding: held });
    await new Promise<void>((resolve) => {
      incarnation.clock.after(150 * world.random.fraction(), resolve);
    });
  }
  invariants.released(name, fencingToken);
}

export const workloads: Readonly<Record<string, Work>> = {
  lock: (context) => {
    const name = `lock ${context.world.random.below(2)}`;
    return context.incarnation.store.lock(name, (held) => holdExclusively(context, name, held), {
      waitMs: 3_000,
    });
  },

  lead: (context) =>
    context.incarnation.store.lead('first', (held) => holdExclusively(context, 'lead', held)),

  async once({ world, incarnation }) {
    const { store } = incarnation;
    const name = `effects/${Math.floor(world.nowMs / 1_500)}`;
    const run = `${incarnation.name} ${incarnation.number} ${world.random.uint32()}`;
    const result = await store.once(name, ({ writes }) => {
      writes.put(name, run);
      return run;
    });
    world.invariants.result(name, result);
  },

  async count({ world, incarnation: { store } }) {
    const { counter } = world.invariants;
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

  async transfer({ world, incarnation: { store } }) {
    const [from, to] = [world.random.below(3), world.random.below(3)].map(String);
    await store.keyspace('accounts/', json<number>()).transaction(async (txn) => {
      txn.put(from!, ((await txn.get(from!)) ?? 0) - 1);
      txn.put(to!, ((await txn.get(to!)) ?? 0) + 1);
    });
  },

  async limit({ world, incarnation: { store } }) {
    const { allowed, resetAt } = await store.limit('all', limit);
    if (allowed) world.invariants.allowed(resetAt, limit.points);
  },

  async push({ world, incarnation }) {
    const { store } = incarnation;
    const item = `${incarnation.name}-${incarnation.number}-${world.random.uint32()}`;
    await store.queue('items', json<string>()).push(item);
    world.invariants.pushed.add(item);
  },

  async queue({ world, incarnation, isActive }) {
    const { store } = incarnation;
    const controller = new AbortController();
    const options = { attempts: 1_000, retryMs: 100, visibilityMs: 5_000 };
    const queue = store.queue('items', json<string>(), options);
    const working = queue.work(
      (item, { writes }) => writes.put(`items/${item}`, incarnation.name),
      {
        signal: controller.signal,
        concurrency: 2,
      },
    );
    // Runs until the workload is stopped.
    const look = async (): Promise<void> => {
      while (isActive() || (await queue.size().catch(() => 1)) > 0) {
        await new Promise<void>((resolve) => void incarnation.clock.after(500, resolve));
        if (!world.isAlive(incarnation)) return;
      }
      controller.abort();
    };
    await Promise.all([working, look()]);
  },

  async schedule({ incarnation, isActive }) {
    const { store } = incarnation;
    const schedule = store.schedule('tick', '* * * * * *', ({ time, writes }) => {
      writes.put(`ticks/${time.toISOString()}`, incarnation.name);
    });
    while (isActive()) {
      await new Promise<void>((resolve) => void incarnation.clock.after(500, resolve));
    }
    await schedule.stop();
  },

  async listen({ world, incarnation, isActive }) {
    const { store } = incarnation;
    const { watchers } = world.invariants;
    const mine = watchers.get(incarnation.name) ?? { next: 0, changes: [] };
    watchers.set(incarnation.name, mine);
    const controller = new AbortController();
    const options = { prefix: 'guard/', after: mine.next, signal: controller.signal };
    const look = (): void => {
      if (isActive()) incarnation.clock.after(500, look);
      else controller.abort();
    };
    look();
    for await (const { revision, key } of store.watch(options)) {
      // A killed instance can still be running here, concurrently with its successor.
      if (!world.isAlive(incarnation)) return;
      if (revision <= mine.next)
        world.invariants.violations.push(`${incarnation.name} was told twice of ${revision}`);
      mine.next = revision;
      mine.changes.push(`${revision} ${key}`);
    }
  },
};
