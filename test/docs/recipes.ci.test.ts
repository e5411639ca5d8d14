/** Runs each recipe's `start()`, as the manual prints it, in a simulated cluster that loses its replica. */
import { EventEmitter } from 'node:events';
import { compileFunction } from 'node:vm';
import { buildSchema, type GraphQLSchema, graphql, parse, subscribe } from 'graphql';
import { PubSub } from 'graphql-subscriptions';
import { describe, expect, it } from 'vitest';
import type { Store, Workflow } from '../../src/store.ts';
import * as library from '../../src/store.ts';
import { ClusterWorld } from '../cluster/rigs/cluster-world.ts';
import { forever } from '../store/support/rig.ts';
import { guideExamples, runnable } from './guide-examples.ts';

type Loss = 'crash' | 'recovery';
type Opened = Record<'commands' | 'queries', Record<string, (input: unknown) => Promise<unknown>>>;
type Begin = (id: string) => Promise<string>;

/** Uploads only for `flush()`, so a recovery loses every other write. */
const options = {
  sessionTtlMs: 2_000,
  cluster: { recover: 'auto', leaseMs: 3_000, backupEveryMs: 3_600_000 },
} as const;

const codeOf = (recipe: string) =>
  guideExamples.find(({ place }) => place.includes(`recipes/${recipe}.md`))!.code;

async function load<Api>(code: string): Promise<(store: Store, ...args: unknown[]) => Api> {
  const body = (await runnable(code.slice(0, code.indexOf('\nconst store ='))))
    .replace(/^import (.*) from .*/gm, 'const $1 = library;')
    .replace(/export ((?:async )?function start)/, 'return $1');
  return compileFunction(body, ['library'])({ ...library, EventEmitter, buildSchema, PubSub });
}

async function deploy<Api>(recipe: string, ...args: unknown[]) {
  const code = codeOf(recipe);
  const start = await load<Api>(code);

  // The cron library calls `new Date()`, although a schedule follows the simulated clock.
  const world = new ClusterWorld(1, { trap: !code.includes('.schedule(') });
  let replica = world.start(options);
  let store = await world.run(replica.opened);
  const app = {
    world,
    api: start(store, ...args),
    result: (queue: string, id: string) => world.run(store.queue(queue).result(id)),
    cancel: (queue: string, id: string) => store.queue(queue).cancel(id),
    flush: () => store.flush(() => {}),
    /** After a crash, the next replica has the disk. A recovery has only the bucket. */
    async lose(loss: Loss, nextArgs = args) {
      await world.run(store.put('unflushed', 'yes'));
      world.kill(replica);
      replica = world.start(options, loss === 'crash' ? replica : undefined);
      store = await world.run(replica.opened);
      expect(await world.run(store.get('unflushed'))).toBe(loss === 'crash' ? 'yes' : undefined);
      app.api = start(store, ...nextArgs);
    },
  };
  return app;
}

/** Another system, which applies each key once. The first call for `hangsAt` takes effect, but never returns. */
function external(hangsAt: unknown) {
  const byKey = new Map<string, unknown>();
  const calls: unknown[] = [];
  return {
    calls,
    effects: () => [...byKey.values()],
    hasHung: () => calls.includes(hangsAt),
    async call(effect: unknown, key: string) {
      const hangs = effect === hangsAt && !calls.includes(effect);
      calls.push(effect);
      if (!byKey.has(key)) byKey.set(key, effect);
      if (hangs) await forever();
    },
  };
}

describe.each<Loss>(['crash', 'recovery'])('through a %s', (loss) => {
  it.each(['charge', 'ship', 'refund'])(
    'the saga has one outcome, if cut off in %s',
    async (step) => {
      const { call, hasHung, effects } = external(step);
      const app = await deploy<Begin>('saga', {
        charge: (_: string, key: string) => call('charge', key),
        refund: (_: string, key: string) => call('refund', key),
        ship(_: string, key: string) {
          // Shipping would succeed after the loss.
          if (step === 'refund' && !hasHung()) throw new library.PermanentError('no such address');
          return call('ship', key);
        },
      });
      await app.world.run(app.api('42'));
      await app.world.until(hasHung);
      await app.lose(loss);
      expect([await app.result('orders', '42'), ...effects()]).toEqual(
        step === 'refund' ? ['refunded', 'charge', 'refund'] : ['shipped', 'charge', 'ship'],
      );
    },
  );

  it.each(['approved', 'expired'])(
    'an approval stays %s, and another still expires',
    async (outcome) => {
      const { call, hasHung, effects } = external(`taxi ${outcome}`);
      type Api = Record<'submit' | 'decide', (id: string, value: unknown) => Promise<unknown>>;
      const app = await deploy<Api>('approval', call);
      await app.world.run(app.api.submit('yacht', 20_000));
      await app.world.run(app.api.submit('taxi', 15_000));
      if (outcome === 'approved') await app.world.run(app.api.decide('taxi', outcome));
      await app.world.until(hasHung);
      await app.lose(loss);
      await app.world.run(app.api.decide('taxi', 'rejected'));
      expect(await app.result('expenses', 'taxi')).toBe(outcome);
      expect(await app.result('expenses', 'yacht')).toBe('expired');
      expect(effects()).toHaveLength(4);
    },
  );

  it('the leaderboard and its index agree', async () => {
    const app = await deploy<Promise<Opened>>('leaderboard');
    const record = async (player: string, score: number) =>
      (await app.api).commands.record!({ player, score });
    await app.world.run(record('ada', 70).then(() => app.flush()));
    await app.world.run(record('ada', 90));
    await app.lose(loss);
    await app.world.run(record('ada', 80));
    const top = await app.world.run(app.api.then(({ queries }) => queries.top!(10)));
    expect(top).toEqual([loss === 'crash' ? 'ada 90' : 'ada 80']);
  });

  it('a hold expires', async () => {
    const app = await deploy<Promise<Opened>>('expiring-entries');
    const holder = () => app.world.run(app.api.then(({ queries }) => queries.holder!(7)));
    await app.world.run(app.api.then(({ commands }) => commands.hold!({ seat: 7, user: 'ada' })));
    await app.world.run(app.flush());
    await app.lose(loss);
    expect(await holder()).toBe('ada');
    await app.world.pass(310_000);
    expect(await holder()).toBe('nobody');
  });

  it('the paged index agrees with its orders', async () => {
    const app = await deploy<Promise<Opened>>('paged-index');
    const call = (name: string, input: unknown) =>
      app.world.run(app.api.then((shop) => (shop.commands[name] ?? shop.queries[name]!)(input)));
    for (const [id, user] of ['ada', 'adam', 'ada'].entries())
      await call('place', { id: `${id}`, user, product: id });
    await app.world.run(app.flush());
    await call('remove', '0');
    await app.lose(loss);
    const products = loss === 'crash' ? [2] : [2, 0];
    expect(await call('page', { user: 'ada', limit: 2 })).toEqual({ products, next: undefined });
  });

  it('tenants keep their own state while they evict each other', async () => {
    type Use = (tenant: string, use: (opened: Opened) => unknown) => Promise<unknown>;
    const app = await deploy<Use>('machine-per-tenant', 1);
    const forEach = (tenants: string, use: (opened: Opened) => unknown) =>
      app.world.run(Promise.all([...tenants].map((tenant) => app.api(tenant, use))));
    await forEach('aba', ({ commands }) => commands.credit!('ada'));
    await app.world.run(app.flush());
    await app.lose(loss);
    expect(await forEach('abc', ({ queries }) => queries.cents!('ada'))).toEqual([200, 100, 0]);
  });

  it('a balance survives a change of its shape, with a repeated backfill', async () => {
    const app = await deploy<Promise<Opened>>('changing-the-state', 0);
    const call = (name: string, input: unknown) =>
      app.world.run(app.api.then(({ commands }) => commands[name]!(input)));
    await call('deposit', { name: 'ada', cents: 150 });
    await app.world.run(app.flush());
    for (const _ of ['interrupted', 'repeated']) {
      await app.lose(loss, [1]);
      await call('backfill', '');
    }
    await app.world.run(app.flush());
    await app.lose(loss, [2]);
    expect(await call('deposit', { name: 'ada', cents: 1 })).toBe(151);
  });

  it('the long loop copies each page under one key', async () => {
    const { call, calls, hasHung, effects } = external(3);
    const copy = (page: number, key: string) => call(page, key).then(() => page < 4);
    const app = await deploy<Begin>('long-loop', copy);
    await app.world.run(app.api('a'));
    await app.world.until(hasHung);
    await app.lose(loss);
    expect([await app.result('imports', 'a'), effects()]).toEqual([4, [1, 2, 3, 4]]);
    expect(calls.filter((page) => page === 2)).toHaveLength(loss === 'crash' ? 1 : 2);
  });
});

it('each release of the state change runs beside the one before it', async () => {
  const start = await load<Promise<Opened>>(codeOf('changing-the-state'));
  const store = library.memoryStore();
  let cents = 0;
  for (const release of [1, 2, 3]) {
    const [older, newer] = [await start(store, release - 1), await start(store, release)];
    if (release === 2) await older.commands.backfill!('');
    for (const { commands } of [older, newer, older, newer])
      expect(await commands.deposit!({ name: 'ada', cents: 1 })).toBe(++cents);
  }
  await store.close();
});

it('debounced edits run once through a crash, and again if the run is cut off', async () => {
  const { call, calls } = external('home');
  const app = await deploy<Begin>('debounce', call);
  for (let edit = 0; edit < 3; edit++) await app.world.run(app.api('home'));
  await app.lose('crash');
  await app.world.pass(10_000);
  expect(calls).toHaveLength(1);
  await app.lose('crash');
  await app.result('reindex', 'home');
  expect(calls).toHaveLength(2);
});

it.each([
  ['charge', 1, ['charge', 'refund']],
  ['charge', 2, ['charge', 'refund']],
  ['ship', 1, ['charge', 'refund']],
  ['ship', 2, ['charge', 'ship']],
  ['refund', 1, ['charge', 'refund']],
])('the saga ships or refunds once, if cancelled in %s, call %i', async (step, at, expected) => {
  const { call, effects } = external('none');
  const service = (name: string) => {
    let calls = 0;
    return async (order: string, key: string) => {
      if (++calls === at && name === step) await app.cancel('orders', order);
      if (name === 'ship' && (calls === 1 || step === 'refund')) throw new Error('down');
      if (name === 'charge' && calls < at) throw new Error('down');
      await call(name, key);
    };
  };
  const [charge, ship, refund] = ['charge', 'ship', 'refund'].map(service);
  const app = await deploy<Begin>('saga', { charge, ship, refund });
  await app.world.run(app.api('42'));
  await app.world.pass(10_000);
  expect(effects()).toEqual(expected);
});

it.each([
  ['5.5', 5_500],
  ['1771404540', 86_400_000],
  ['soon', 60_000],
])('a Retry-After of %s waits %i ms', async (header, delayMs) => {
  const store = library.memoryStore();
  const start = await load<Workflow<string>>(codeOf('retry-after'));
  const headers = new Map([['retry-after', header]]);
  const contacts = start(store, async () => ({ status: 429, headers }));
  const dueMs = store.now().getTime() + delayMs;
  const id = await contacts.push('ada');
  await store.advance(10);
  expect((await contacts.get(id))?.steps[0]?.retryAt?.getTime()).toBe(dueMs);
  await store.close();
});

it('a Retry-After holds through a crash', async () => {
  const timesMs: number[] = [];
  const headers = new Map([['retry-after', '30']]);
  const app = await deploy<Workflow<string>>('retry-after', async (): Promise<object> => {
    const ok = timesMs.push(app.world.world.nowMs) > 1;
    return { ok, status: ok ? 201 : 429, headers };
  });
  const id = await app.world.run(app.api.push('ada'));
  await app.world.pass(1_000);
  await app.lose('crash');
  expect(await app.result('contacts', id)).toBe(201);
  expect(timesMs[1]! - timesMs[0]!).toBeGreaterThanOrEqual(30_000);
});

it('runs stay on their path when each deploy of a changed workflow is a crash', async () => {
  const app = await deploy<Workflow<null>>('changing-a-workflow', 0);
  for (const [id, next] of Object.entries({ a: 1, b: 0, c: 2, d: 2 })) {
    await app.world.run(app.api.push(null, { id }));
    await app.world.pass(5_000);
    await app.lose('crash', [next]);
  }
  for (const id of 'abcd') {
    await app.world.run(app.api.send(id, 'packed', true));
    expect(await app.result('orders', id)).toBe(`${id}: ${id === 'b' ? 'checked' : 'unchecked'}`);
  }
});

it("a GraphQL subscriber gets its room's events from another replica, also after the leader's crash", async () => {
  type Api = { schema: GraphQLSchema; rootValue: object };
  const start = await load<Promise<Api>>(codeOf('graphql'));
  const world = new ClusterWorld(1);
  const leader = world.start(options);
  await world.run(leader.opened);
  let gaps = 0;
  const open = async (onGap: () => void) => start(await world.start(options).opened, onGap);
  const [reader, writer] = await world.run(Promise.all([open(() => gaps++), open(() => {})]));
  await world.pass(10_000);
  const document = parse('subscription { posted(room: 1) }');
  const results = (await subscribe({ ...reader, document })) as AsyncGenerator<unknown>;
  const post = (room: number, text: string) =>
    world.run(graphql({ ...writer, source: `mutation { post(room: ${room}, text: "${text}") }` }));
  async function expectDelivery(text: string): Promise<void> {
    const next = results.next();
    await post(2, 'another room');
    await post(1, text);
    expect((await world.run(next)).value).toEqual({ data: { posted: text } });
  }
  await expectDelivery('before');
  expect(gaps).toBe(0);
  world.kill(leader);
  await world.until(() => gaps > 0);
  await expectDelivery('after');
});
