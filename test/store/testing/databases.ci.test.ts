/** `simulateStore()` on applications that keep their data outside the store. */
import crypto from 'node:crypto';
import fs from 'node:fs';
import { devNull } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import {
  type SimulationFailure,
  type StoreFailureReport,
  simulateStore,
} from '../../../src/testing.ts';

const reportOf = (simulation: Promise<unknown>): Promise<StoreFailureReport | undefined> =>
  simulation.then(
    () => undefined,
    ({ report }: SimulationFailure<StoreFailureReport>) => report,
  );

/** One connection, on which transactions take turns. */
class Database {
  rows: string[] = [];
  #last: Promise<unknown> = Promise.resolve();

  async query(sql: string): Promise<void> {
    if (sql.startsWith('INSERT')) this.rows.push(sql);
  }

  transaction(work: (tx: Pick<Database, 'query'>) => Promise<void>): Promise<void> {
    const done = this.#last.then(async () => {
      const before = [...this.rows];
      await work({ query: (sql) => this.query(sql) }).catch((error) => {
        this.rows = before;
        throw error;
      });
    });
    this.#last = done.catch(() => {});
    return done;
  }
}

it.each([true, false])(
  'two inserts after many statements, in a transaction: %s',
  async (isAtomic) => {
    let db = new Database();
    const count = (table: string) => db.rows.filter((sql) => sql.endsWith(table)).length;
    const report = await reportOf(
      simulateStore({
        calls: 2,
        faults: ['crash'],
        beforeRun: () => (db = new Database()),
        start(store, { outside }) {
          const write = async (tx: Pick<Database, 'query'>) => {
            for (let at = 0; at < 10; at++) await tx.query('SELECT');
            await tx.query('INSERT orders');
            await store.counter('invoices').add();
            await tx.query('INSERT outbox');
          };
          return () => (isAtomic ? outside(db).transaction(write) : write(outside(db)));
        },
        workload: ({ app }) => app(),
        check: () => count('orders') === count('outbox'),
      }),
    );
    expect(report?.rule).toBe(isAtomic ? undefined : 'check');
  },
);

it.each(['now', 'wrapped', 'later'] as const)(
  'a crash in a synchronous callback rolls its transaction back (%s)',
  async (style) => {
    let rows: string[] = [];
    const now = (work: () => void) => {
      const before = [...rows];
      try {
        work();
      } catch (error) {
        rows = before;
        throw error;
      }
    };
    const db = {
      insert: (row: string) => void rows.push(row),
      now,
      wrapped: (work: () => void) => () => now(work),
      async later(work: () => void) {
        await Promise.resolve();
        const before = [...rows];
        await Promise.try(work).catch(() => (rows = before));
      },
    };
    const { faults } = await simulateStore({
      calls: 1,
      faults: ['crash'],
      beforeRun: () => (rows = []),
      start(_, { outside }) {
        const sql = outside(db);
        const write = () => void ['order', 'outbox'].map((row) => sql.insert(row));
        return style === 'wrapped' ? sql.wrapped(write) : () => sql[style](write);
      },
      workload: ({ app }) => app(),
      check: () => rows.length % 2 === 0,
    });
    expect(faults.crash).toBeGreaterThan(3);
  },
);

it('a crash in a listener does not keep an event from the later ones', async () => {
  let listeners: (() => void)[] = [];
  let [sent, delivered] = [0, 0];
  const bus = {
    on: (listener: () => void) => void listeners.push(listener),
    acknowledge() {},
    emit() {
      sent++;
      for (const listener of listeners) listener();
      delivered++;
    },
  };
  await simulateStore({
    calls: 1,
    faults: ['crash'],
    beforeRun: () => (listeners = []),
    start(_, { outside }) {
      const remote = outside(bus);
      remote.on(() => remote.acknowledge());
      return remote;
    },
    workload: ({ app }) => app.emit(),
  });
  expect(delivered).toBe(sent);
});

it('onCrash() runs when an instance dies, and its code does not go on', async () => {
  let open = new Set<string>();
  await simulateStore({
    calls: 1,
    faults: ['crash', 'deploy'],
    beforeRun: () => (open = new Set()),
    start(store, { outside, onCrash, instance }) {
      const connections = outside(open);
      open.add(instance);
      onCrash(() => connections.delete(instance));
      return store;
    },
    workload: ({ app }) => app.put('k', 'v'),
    check: () => open.size === 3,
  });
});

it.each([
  [undefined, ['crash', 'give-up']],
  [['crash'], undefined],
] as const)('a put and a push without a transaction, with the faults %j', async (faults, found) => {
  const report = await reportOf(
    simulateStore({
      calls: 1,
      ...(faults ? { faults } : { recover: 'manual' }),
      start: (store) => store,
      async workload({ app }) {
        await app.put('order', 'placed');
        await app.queue('mails').pushMany([{ id: 'order', value: null }]);
      },
      check: async ({ app }) =>
        !(await app.get('order')) === !(await app.queue('mails').get('order')),
    }),
  );
  expect(report?.faults.map(({ kind }) => kind)).toEqual(found);
});

it('says how many points its budget has left out', async () => {
  const simulate = (statements: number) =>
    simulateStore({
      instances: 1,
      calls: 1,
      faults: ['crash'],
      start: (_, { outside }) => outside(() => {}),
      workload: ({ app }) => void Array.from({ length: statements }, () => app()),
    });
  expect((await simulate(20)).skippedPoints).toBe(0);
  expect((await simulate(1_000)).skippedPoints).toBeGreaterThan(900);
});

it('names state outside start(), instead of the handler that waits for it', async () => {
  let last: Promise<unknown> = Promise.resolve();
  const report = await reportOf(
    simulateStore({
      calls: 1,
      faults: ['crash'],
      start(store, { outside }) {
        void store.queue('q').work(() => (last = last.then(() => outside(delay)(10))));
        return store.queue('q');
      },
      workload: ({ app }) => app.push(1),
    }),
  );
  expect(report!.message).toContain('state outside start()');
  expect(report!.text).not.toContain('handler');
});

it('names state outside start() that first shows in the next seed', async () => {
  let runs = 0;
  const simulate = (seeds: number, runsMax: number) =>
    simulateStore({
      calls: 1,
      seeds,
      faults: [],
      beforeRun: () => runs++,
      start(store) {
        void store.queue('q').work(() => (runs > runsMax ? new Promise(() => {}) : undefined));
        return store.queue('q');
      },
      workload: ({ app }) => app.push(1),
    });
  const perSeed = (await simulate(1, Infinity)).runs;
  const report = await reportOf(simulate(2, runs + perSeed));
  expect(report).toMatchObject({ seed: 2, message: expect.stringContaining('outside start()') });
});

it("a trace names the application's calls, and leaves out idle timers", async () => {
  const report = await reportOf(
    simulateStore({
      calls: 1,
      faults: [],
      start(store) {
        setInterval(() => {}, 1_000);
        return store.queue('q');
      },
      workload: ({ app }) => app.pushMany([{ value: 1 }]),
      check: () => false,
    }),
  );
  expect(report!.text).toContain('store: pushMany');
  expect(report!.text).not.toMatch(/instance \d+ +timer/);
});

it('a seed repeats every random function, and a write to an open file is a log', async () => {
  const log = fs.openSync(devNull, 'w');
  onTestFinished(() => fs.closeSync(log));
  const valuesOf = async (seed: number) => {
    let values: string[] | undefined;
    await simulateStore({
      seed,
      calls: 1,
      faults: [],
      start: () => null,
      async workload() {
        fs.write(log, 'a line', () => {});
        const made = [
          crypto.randomUUIDv7(),
          crypto.randomFillSync(Buffer.alloc(16), 4, 8),
          crypto.getRandomValues(new Uint32Array(4)),
          await promisify(crypto.randomBytes)(16),
          await promisify(crypto.randomFill)(new Uint8Array(16)),
          await promisify<number, number>(crypto.randomInt)(2 ** 40),
        ];
        values ??= made.map((each) => JSON.stringify(each));
      },
    });
    return values!;
  };
  const [first, again, other] = [await valuesOf(1), await valuesOf(1), await valuesOf(2)];
  expect(again).toEqual(first);
  expect(first.filter((value) => other.includes(value))).toEqual([]);
  expect(
    new Date(Number.parseInt(first[0]!.slice(1, 14).replace('-', ''), 16)).getUTCFullYear(),
  ).toBe(2030);
});
