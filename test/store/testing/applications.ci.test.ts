/** The shop and the recipes pass `simulateStore()`, and so does a program with the store's other features. */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { compileFunction } from 'node:vm';
import { buildSchema, graphql } from 'graphql';
import { PubSub } from 'graphql-subscriptions';
import { expect, it } from 'vitest';
import * as library from '../../../src/store.ts';
import { simulateStore } from '../../../src/testing.ts';
import { guideExamples, runnable } from '../../docs/guide-examples.ts';
import { sized } from '../../soak/sized.ts';
import { OutboxTable } from '../support/outbox-table.ts';
import { confirmed, Ledger, type Program, program } from './planted-bugs.ts';

const size = sized<Partial<Program>>({ short: { instances: 2, calls: 1 }, full: { seeds: 3 } });
const ledger = new Ledger();

async function passes(options: Program): Promise<void> {
  const { outcomes, runs } = await simulateStore({
    beforeRun: () => ledger.clear(),
    ...options,
    ...size,
  });
  expect(outcomes.confirmed).toBeGreaterThanOrEqual(runs / 2);
}

/** Evaluates a module, with this checkout's sources for its imports, and returns the names listed. */
function evaluate(code: string, names: string, imports: object = {}) {
  const body = code.replace(
    /^import (.*) from .*/gm,
    (_, list) => `const ${list.replace(' as', ':')} = imports;`,
  );
  const exported = compileFunction(`${body.replace(/^export /gm, '')}\nreturn { ${names} };`, [
    'imports',
  ]);
  return exported({ ...library, EventEmitter, buildSchema, PubSub, setTimeout: delay, ...imports });
}

it('the shop', async () => {
  const read = (name: string) =>
    readFileSync(new URL(`../../../examples/shop/${name}.mjs`, import.meta.url), 'utf8');
  const { stockMachine } = evaluate(read('stock'), 'stockMachine');
  async function bank(
    _: string,
    { body, headers }: { body: string; headers: Record<string, string> },
  ) {
    await ledger.add(JSON.parse(body).order, headers['idempotency-key']);
    return Response.json({ approved: true, receipt: 'paid' });
  }
  await passes(
    program({
      async start(store, { outside, instance }) {
        const code = `const { fetch } = imports;\n${read('orders')}`;
        const { fulfilOrder } = evaluate(code, 'fulfilOrder', { fetch: outside(bank) });
        const [orders, updates] = [store.workflow('orders'), store.topic('updates')];
        const stock = await store.machine('stock', stockMachine(orders, updates));
        void orders.work((order, run) => fulfilOrder(order, run, { instance, updates, stock }), {
          concurrency: 5,
        });
        return { store, stock: stock as never as Opened };
      },
      async workload({ app: { store, stock }, random }) {
        const id = `${random.uint32()}`;
        await store.flush(() => stock.commands.reserve!({ id, product: 'grinder' }));
        return id;
      },
      async check({ app: { store }, outcomes }) {
        expect(confirmed(outcomes).length).toBeLessThanOrEqual(4);
        for (const id of confirmed(outcomes))
          expect([ledger.count(id), await store.get(`shipments/${id}`)]).toEqual([1, 'paid']);
        return true;
      },
    }),
  );
});

type Call = (...input: unknown[]) => Promise<unknown>;
type Opened = Record<'commands' | 'queries', Record<string, Call>>;
/** Whatever a recipe's `start()` returns. */
type Api = Call & Opened & Record<'submit' | 'decide' | 'push' | 'send' | 'result', Call>;
type Outside = <Fake extends object>(fake: Fake) => Fake;

interface Recipe {
  /** What `start()` takes after the store. */
  args?(outside: Outside): unknown[];
  request(api: Api, id: string, store: library.Store): unknown;
  /** Whether a confirmed request has had its effect. */
  isDone(id: string, api: Api): unknown;
}

const add =
  (suffix = '') =>
  (entry: string, key: string) =>
    ledger.add(entry + suffix, key);
const once = (entry: string) => ledger.count(entry) === 1;

const recipes: Record<string, Recipe> = {
  approval: {
    args: (outside) => [outside(add())],
    request: (api, id) => api.submit(id, 60_000).then(() => api.decide(id, 'approved')),
    isDone: (id) => ledger.count(`${id} approved`) + ledger.count(`${id} expired`) === 1,
  },
  'changing-a-workflow': {
    args: () => [1],
    request: (api, id, store) =>
      store.flush(() => api.push(null, { id }).then(() => api.send(id, 'packed', true))),
    isDone: async (id, api) => String(await api.result(id)).startsWith(id),
  },
  'changing-the-state': {
    args: () => [1],
    request: (api, name, store) =>
      store.flush(() => api.commands.deposit!({ name, cents: 5 }, { idempotencyKey: name })),
    isDone: async (name, api) => (await api.commands.deposit!({ name, cents: 0 })) === 5,
  },
  debounce: {
    args: (outside) => [outside(add())],
    request: (api, id, store) => store.flush(() => api(id)),
    isDone: (id) => ledger.count(id) > 0,
  },
  'expiring-entries': {
    request: (api, user, store) =>
      store.flush(() => api.commands.hold!({ seat: +user, user }, { idempotencyKey: user })),
    isDone: async (user, api) => (await api.queries.holder!(+user)) === user,
  },
  graphql: {
    args: () => [() => {}],
    request: (api, id) =>
      graphql({
        ...(api as never as { schema: never }),
        source: `mutation { post(room: ${id}, text: "hi") }`,
      }),
    isDone: () => true, // channels store nothing, so this only looks for errors and hangs
  },
  leaderboard: {
    request: (api, player, store) => store.flush(() => api.commands.record!({ player, score: 1 })),
    isDone: async (player, api) =>
      ((await api.queries.top!(100)) as string[]).includes(`${player} 1`),
  },
  'long-loop': {
    args: (outside) => [
      outside((page: number, key: string) => ledger.add(`${page}`, key).then(() => page < 3)),
    ],
    request: (api, id) => api(id),
    isDone: () => ledger.count('3') > 0 && ledger.count('3') === ledger.count('1'),
  },
  'machine-per-tenant': {
    args: () => [1],
    request: (api, id, store) =>
      store.flush(() =>
        api(id, ({ commands }: Opened) => commands.credit!('ada', { idempotencyKey: id })),
      ),
    isDone: async (id, api) =>
      (await api(id, ({ queries }: Opened) => queries.cents!('ada'))) === 100,
  },
  'paged-index': {
    request: (api, id, store) =>
      store.flush(() => api.commands.place!({ id, user: id, product: 'tea' })),
    isDone: async (user, api) =>
      JSON.stringify(await api.queries.page!({ user, limit: 5 })) === '{"products":["tea"]}',
  },
  'retry-after': {
    args: (outside) => [
      outside(async (contact: string) => {
        await ledger.add(contact);
        return new Response(null, {
          status: once(contact) ? 429 : 201,
          headers: { 'retry-after': '30' },
        });
      }),
    ],
    request: (api, id, store) => store.flush(() => api.push(id, { id })),
    isDone: async (id, api) => (await api.result(id)) === 201,
  },
  saga: {
    args: (outside) => [
      outside({ charge: add(' charged'), ship: add(' ended'), refund: add(' ended') }),
    ],
    request: (api, id) => api(id),
    isDone: (id) => once(`${id} charged`) && once(`${id} ended`),
  },
};

const inManual = new Map(
  guideExamples.flatMap(({ place, code }) => {
    const name = /recipes\/(.*)\.md/.exec(place)?.[1];
    return name && code.includes('function start(') ? [[name, code]] : [];
  }),
);

it.each([...inManual.keys()])('the recipe %s', async (name) => {
  const code = inManual.get(name)!;
  const { start } = evaluate(
    await runnable(code.slice(0, code.indexOf('\nconst store ='))),
    'start',
  );
  const { args, request, isDone } = recipes[name]!;
  await passes(
    program({
      start: async (store, { outside }) => ({
        store,
        api: await start(store, ...(args?.(outside) ?? [])),
      }),
      async workload({ app, random }) {
        const id = `${random.uint32()}`;
        await request(app.api, id, app.store);
        return id;
      },
      async check({ app, outcomes }) {
        for (const id of confirmed(outcomes)) expect(await isDone(id, app.api), id).toBe(true);
        return true;
      },
    }),
  );
});

it('an outbox', () => {
  let table = new OutboxTable();
  let calls = 0;
  return passes(
    program({
      beforeRun() {
        ledger.clear();
        table = new OutboxTable();
        calls = 0;
      },
      start(store, { outside }) {
        const mails = store.queue('mails', library.text, { keepCompleted: { count: 0 } });
        void mails.work((to, { id }) => outside(ledger).add(to, id));
        const { read, remove } = table.statements;
        const statements = outside({
          read: async (query: library.OutboxQuery) => read(query),
          remove: async (ids: string[]) => remove(ids),
        });
        return { mails, outbox: store.outbox('main', statements) };
      },
      async workload({ app: { mails, outbox } }) {
        const to = `${calls++}`;
        table.insert(await outbox.row(mails, to));
        outbox.wake();
        return to;
      },
      check({ outcomes }) {
        for (const to of confirmed(outcomes)) expect(ledger.count(to), to).toBe(1);
        expect(table.rows).toEqual([]);
        return true;
      },
    }),
  );
});

it('child workflows, output, once(), a leader, limits and caches', () =>
  passes(
    program({
      start(store, { outside }) {
        const [parents, children] = [
          store.workflow<string>('parents'),
          store.workflow<string>('children'),
        ];
        const prices = store.sharedCache('prices');
        const names = store.cache('names', library.text, { ttlMs: 60_000, staleMs: 10_000 });
        void store.lead('leader', ({ signal }) => delay(2 ** 30, null, { signal }));
        void children.work((id, run) =>
          run.step('mail', (step) => outside(ledger).add(id, step.id)),
        );
        void parents.work(async (id, run) => {
          await run.invoke('child', children, id);
          await run.step('say', ({ output }) => output.write(id));
        });
        async function order(id: string) {
          await store.limit('orders', { points: 1_000, perMs: 1_000 });
          await prices.set(id, await names.getOrSet(id, () => id));
          return store.flush(() => store.once(id, () => parents.push(id, { id })));
        }
        return { order, parents };
      },
      workload: ({ app, random }) => app.order(`${random.uint32()}`),
      async check({ app, outcomes }) {
        for (const id of confirmed(outcomes)) {
          const { chunks } = await app.parents.outputSoFar(id);
          expect([ledger.count(id), chunks.map(({ value }) => value)]).toEqual([1, [id]]);
        }
        return true;
      },
    }),
  ));
