/** Small applications, each with one bug that `isFixed` corrects. */
import { setTimeout as delay } from 'node:timers/promises';
import { json, machine, map, type Store } from '../../../src/store.ts';
import type { SimulateStoreOptions, WorkloadOutcome } from '../../../src/testing.ts';

export type Program = SimulateStoreOptions<unknown, unknown>;

export const program = <App, Value>(options: SimulateStoreOptions<App, Value>) =>
  options as Program;

export const confirmed = <Value>(outcomes: readonly WorkloadOutcome<Value>[]): Value[] =>
  outcomes.flatMap(({ state, value }) => (state === 'confirmed' ? [value] : []));

/** Another system, which applies each key once. */
export class Ledger {
  readonly #entries = new Map<unknown, string>();

  async add(entry: string, key: unknown = Symbol()): Promise<void> {
    this.#entries.getOrInsert(key, entry);
  }

  count(entry: string): number {
    return [...this.#entries.values()].filter((each) => each === entry).length;
  }

  clear(): void {
    this.#entries.clear();
  }
}

type Confirm = (store: Store, push: () => Promise<string>) => Promise<unknown>;

function shop(hasKey: boolean, confirm: Confirm): Program {
  const payments = new Ledger();
  return program({
    beforeRun: () => payments.clear(),
    start(store, { outside }) {
      const orders = store.workflow<string>('orders');
      void orders.work(async (order, run) => {
        await run.step('charge', ({ id }) => outside(payments).add(order, hasKey ? id : undefined));
        await run.step('ship', () => 'shipped');
      });
      return (id: string) => confirm(store, () => orders.push(id, { id })).then(() => id);
    },
    workload: ({ app, random }) => app(`order ${random.below(1e9)}`),
    check: ({ outcomes }) => confirmed(outcomes).every((order) => payments.count(order) === 1),
  });
}

const flushed: Confirm = (store, push) => store.flush(push);

const points = machine({
  state: { points: map<string, number>() },
  commands: {
    award: ({ points }, user: string) => void points.set(user, (points.get(user) ?? 0) + 1),
  },
  queries: { of: ({ points }, user: string) => points.get(user) },
});

function commandInStep(isFixed: boolean): Program {
  return program({
    async start(store) {
      const { commands, queries } = await store.machine('points', points);
      const signups = store.workflow<string>('signups');
      void signups.work((user, run) =>
        run.step('award', ({ id }) => commands.award(user, isFixed ? { idempotencyKey: id } : {})),
      );
      return { queries, signUp: (id: string) => store.flush(() => signups.push(id, { id })) };
    },
    workload: ({ app, random }) => app.signUp(`user ${random.below(1e9)}`),
    async check({ app, outcomes }) {
      const counts = await Promise.all(confirmed(outcomes).map((user) => app.queries.of(user)));
      return counts.every((count) => count === 1);
    },
  });
}

function readAndWrite(isFixed: boolean): Program {
  return program({
    start: (store) => ({ store, totals: store.keyspace('totals/', json<number>()) }),
    workload: ({ app: { store, totals } }) =>
      store.flush(async () => {
        if (isFixed)
          await totals.transaction(async (tx) =>
            tx.put('visits', ((await tx.get('visits')) ?? 0) + 1),
          );
        else await totals.put('visits', ((await totals.get('visits')) ?? 0) + 1);
      }),
    async check({ app, outcomes }) {
      const total = (await app.totals.get('visits')) ?? 0;
      return total >= confirmed(outcomes).length && total <= outcomes.length;
    },
  });
}

function releasedInFinally(isFixed: boolean): Program {
  const rented = new Set<string>();
  return program({
    beforeRun: () => rented.clear(),
    start(store, { outside }) {
      const sandboxes = outside(rented);
      const tools = store.queue('tools');
      void tools.work(async (_, { id, signal }) => {
        await store.flush();
        const sandbox = isFixed ? id : crypto.randomUUID();
        sandboxes.add(sandbox);
        try {
          await delay(5_000, undefined, { signal });
        } finally {
          sandboxes.delete(sandbox);
        }
      });
      return tools;
    },
    workload: ({ app, call }) => app.push(null, { id: `${call}` }),
    check: () => rented.size === 0,
  });
}

function ignoredLockLoss(isFixed: boolean): Program {
  let seats: string[] = [];
  const database = {
    read: async () => seats,
    async write(next: string[]) {
      seats = next;
    },
  };
  return program({
    beforeRun: () => (seats = []),
    start:
      (store, { outside }) =>
      (user: string) =>
        store.lock('seats', async ({ signal }) => {
          const before = await outside(database).read();
          if (isFixed) signal.throwIfAborted();
          await outside(database).write([...before, user]);
          return user;
        }),
    workload: ({ app, call }) => app(`user ${call}`),
    check: ({ outcomes }) => confirmed(outcomes).every((user) => seats.includes(user)),
  });
}

function unfencedWrite(isFixed: boolean): Program {
  const count = async (store: Store) => Number((await store.get('count')) ?? 0);
  return program({
    start: (store) => store,
    workload: ({ app: store }) =>
      store.flush(() =>
        store.lock('count', async (lock) => {
          const next = await delay(300, `${(await count(store)) + 1}`);
          await store.put('count', next, isFixed ? { holding: lock } : {});
        }),
      ),
    check: async ({ app, outcomes }) => (await count(app)) >= confirmed(outcomes).length,
  });
}

function unawaitedWork(isFixed: boolean): Program {
  const done = new Set<string>();
  return program({
    beforeRun: () => done.clear(),
    start(store) {
      const reports = store.queue('reports');
      void reports.work(async (_, { id }) => {
        if (isFixed) return void done.add(await delay(1_000, id));
        setTimeout(() => done.add(id), 1_000);
      });
      return (id: string) => store.flush(() => reports.push(null, { id }));
    },
    workload: ({ app, call }) => app(`${call}`),
    check: ({ outcomes }) => confirmed(outcomes).every((id) => done.has(id)),
  });
}

/** By name: the program, and the faults that expose its bug. */
export const plantedBugs = {
  'a command in a step without a key': [commandInStep, ['crash']],
  'a charge without a key': [(isFixed) => shop(isFixed, flushed), ['crash']],
  'a confirmation without flush()': [
    (isFixed) => shop(true, isFixed ? flushed : (_, push) => push()),
    ['recovery'],
  ],
  'a read and a write without a transaction': [readAndWrite, []],
  'a resource that only finally releases': [releasedInFinally, ['crash']],
  'a holder that ignores the loss of its lock': [ignoredLockLoss, ['partition']],
  'a write without `holding`': [unfencedWrite, ['partition']],
  'work that a handler does not await': [unawaitedWork, ['crash']],
} satisfies Record<string, [(isFixed: boolean) => Program, string[]]>;
