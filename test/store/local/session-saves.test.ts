/** Saves of local sessions: conflicts, expiry, streamed responses and a full store. */
import { inspect, promisify, types } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import session from 'express-session';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LeaderClock } from '../../../src/adapters/express-session/leader-clock.ts';
import { LocalSessions } from '../../../src/adapters/express-session/local-sessions.ts';
import { spaceLevels } from '../../../src/primitives/native/machine-view.ts';
import { json } from '../../../src/store.ts';
import { failing, numbers, override, rejects, rig } from '../support/rig.ts';
import { begin, type Data, type Handler, sessionSite } from '../support/session-flows.ts';
import { preferCopies } from '../support/session-rig.ts';

const assign = (fields: Data) => (data: Data) => void Object.assign(data, fields);
const add = (data: Data) => (data.count = Number(data.count) + 1);

async function loggedIn(kind: 'exact' | 'local' = 'local') {
  const site = await sessionSite(kind);
  await site.send(1, assign({ user: 'ada', count: 0 }));
  await site.pass(1_000);
  return site;
}

/** The first instance then has a stale copy that matches the stamp. */
async function staleAfter(handler: Handler) {
  const site = await loggedIn();
  site.lag(true);
  await site.send(1, handler, { isForwarded: true });
  return site;
}

it.each<[string, Handler, Data]>([
  ['sets another field', assign({ role: 1 }), { user: 'bob', cart: 1, count: 0, role: 1 }],
  ['reads an unchanged one', add, { user: 'bob', cart: 1, count: 1 }],
  [
    'calls save()',
    (data, { session }) => add(data) && promisify(session.save).call(session),
    { user: 'bob', cart: 1, count: 1 },
  ],
])('a stale request that %s is merged', async (_, handler, merged) => {
  const site = await staleAfter(assign({ user: 'bob', cart: 1 }));
  expect(await site.send(0, handler)).not.toBe('failed');
  expect(await site.data()).toEqual(merged);
});

it.each<[string, Handler, Data]>([
  ['deletes another field', (data) => delete data.count, { user: 'bob' }],
  ['assigns the old value', assign({ user: 'ada', count: 5 }), { user: 'ada', count: 5 }],
])('a stale request that %s is merged with a changed value', async (_, handler, merged) => {
  const site = await staleAfter(assign({ user: 'bob' }));
  expect(await site.send(0, handler)).not.toBe('failed');
  expect(await site.data()).toEqual(merged);
});

it('a stale request that has read every field is merged with a new one', async () => {
  const site = await staleAfter(assign({ cart: 1 }));
  await site.send(0, (data) => data.user && add(data));
  expect(await site.data()).toEqual({ user: 'ada', cart: 1, count: 1 });
});

const addCart = assign({ cart: 1 });
it.each<[string, Handler, (data: Data) => unknown]>([
  ['reads a changed field', assign({ user: 'bob' }), (data) => data.user],
  ['reads an absent field', addCart, (data) => data.cart],
  ['tests an absent field', addCart, (data) => 'cart' in data],
  ['tests a removed field', (data) => delete data.user, (data) => Object.hasOwn(data, 'user')],
  ['creates the same field', addCart, (data) => Object.hasOwn(data, 'cart') || addCart(data)],
  ['clears fields', addCart, (data) => delete data.user && delete data.cart],
  [
    'logs in',
    assign({ user: 'bob', role: 1 }),
    (data) => delete Object.assign(data, { user: 'ada' }).role,
  ],
  ['spreads the session', addCart, (data) => ({ ...data }).cart],
  ['clones it', addCart, (data) => structuredClone(data).cart],
  ['serializes it', addCart, JSON.stringify],
  [
    'loops over it',
    addCart,
    (data) => {
      for (const name in data) if (name === 'cart') throw new Error('the copy is not stale');
    },
  ],
])('a stale request that %s fails', async (_, earlier, read) => {
  const site = await staleAfter(earlier);
  const stored = await site.data();
  expect(await site.send(0, (data) => (data.seen = [read(data)]))).toBe('failed');
  expect(await site.data()).toEqual(stored);
  await expect.poll(() => site.errors).toEqual(['session-conflict']);
});

it('a loaded session can be cloned and printed like that of the exact adapter', async () => {
  const describe: Handler = (data) => {
    data.cart = [1];
    const copies = [structuredClone(data), deserialize(serialize(data)), { ...data }];
    return {
      copies: copies.map(({ cookie, ...fields }) => [cookie.path, fields]),
      names: Reflect.ownKeys(data),
      isProxy: types.isProxy(data),
      isSession: data instanceof Object(session).Session,
      printed: inspect(data, { depth: 0 }),
    };
  };
  const [exact, local] = [await loggedIn('exact'), await loggedIn()];
  const expected = await exact.send(0, describe);
  expect(expected).toMatchObject({ isSession: true });
  expect(await local.send(0, describe)).toEqual(expected);
});

it('a save after a reload is merged with an overlapping one', async () => {
  const site = await loggedIn();
  await site.send(0, async (_, request) => {
    await promisify(request.session.reload).call(request.session);
    await site.send(1, addCart);
    add(Object(request.session));
    await promisify(request.session.save).call(request.session);
  });
  expect(await site.data()).toEqual({ user: 'ada', cart: 1, count: 1 });
});

it('a merge keeps the lifetime that the earlier request chose', async () => {
  const site = await staleAfter((_, { session }) => (session.cookie.maxAge = 900_000));
  await site.send(0, (data, { session }) => add(data) && promisify(session.save).call(session));
  await site.pass(500_000);
  expect(await site.data()).toEqual({ user: 'ada', count: 1 });
});

it('an overlapping save does not excuse an earlier one that the copy lacked', async () => {
  const site = await staleAfter(add);
  const finish = await begin(site, 0, add);
  await site.send(1, add);
  expect([await finish(), await site.data()]).toEqual(['failed', { user: 'ada', count: 2 }]);
});

/** Saves then go by cluster time. The first instance's wall clock is off by `skewMs`, and its copy lags. */
async function timed(skewMs = 0) {
  const site = await loggedIn();
  for (const store of [site.store, site.other])
    override(store.core.client.backend, { hasManualClock: false });
  site.lag(true);
  const { clock } = site.cluster;
  const { wallMs } = Object.getPrototypeOf(clock);
  let isAcknowledged = false;
  const first = site.send(1, add, { isForwarded: true }).then(() => (isAcknowledged = true));
  await expect.poll(site.data).toMatchObject({ count: 1 });
  clock.wallMs = () => wallMs.call(clock) + skewMs;
  const outcomeOf = async (finish: () => Promise<unknown>) => {
    let outcome: unknown;
    void finish().then((result) => (outcome = result));
    await expect.poll(() => site.pass(10).then(() => outcome), { interval: 1 }).toBeDefined();
    await first;
    return outcome;
  };
  return { ...site, first, isAcknowledged: () => isAcknowledged, outcomeOf };
}

it.each([
  [3, 0, 1],
  [3, 2_000, 1],
  [6, 0, 'failed'],
  [6, -30, 'failed'],
])(
  'a request %i ms after a save began, with a wall clock off by %i ms, gets %s',
  async (delayMs, skewMs, result) => {
    const site = await timed(skewMs);
    await site.pass(delayMs);
    if (result === 'failed') await site.first;
    expect(site.isAcknowledged()).toBe(result === 'failed');
    expect(await site.outcomeOf(await begin(site, 0, add))).toBe(result);
  },
);

it('a slow reply of the leader does not make a late request look early', async () => {
  const site = await timed();
  await site.pass(6);
  site.inject('status', (send) => send().then((reply) => site.sleep(40).then(() => reply)), 99);
  expect(await site.outcomeOf(await begin(site, 0, add))).toBe('failed');
});

it('the leader is asked again while its replies are too slow to decide', async () => {
  const site = await timed();
  site.inject('status', (send) => site.sleep(40).then(send), 2);
  expect(await site.outcomeOf(await begin(site, 0, add))).toBe(1);
});

it("a new leader's clock cannot excuse a save that the old leader timed", async () => {
  const site = await timed();
  const finish = await begin(site, 0, add);
  site.cluster.memory.service.leadershipChanged();
  expect(await site.outcomeOf(finish)).toBe('failed');
});

it("a save is not acknowledged early if the store's time has gone back", async () => {
  const site = await timed();
  await site.pass(10);
  const spy = vi.spyOn(LeaderClock.prototype, 'nowMs').mockResolvedValue(Date.UTC(2028, 0, 1));
  onTestFinished(() => spy.mockRestore());
  expect(await site.outcomeOf(await begin(site, 1, add))).toBe('failed');
  await expect.poll(() => site.errors).toEqual(['timeout']);
});

it('overlapping saves into one object are all kept', async () => {
  const site = await loggedIn();
  await site.send(1, assign({ files: {} }));
  const requests = numbers(12).map((at) =>
    begin(site, at % 2, (data) => Reflect.set(Object(data.files), at, true)),
  );
  await Promise.all((await Promise.all(requests)).map((finish) => finish()));
  expect(Object.keys(Object((await site.data())!.files))).toHaveLength(12);
});

it('overlapping saves of different fields are all kept', async () => {
  const site = await loggedIn();
  const requests = numbers(12).map((at) => begin(site, at % 2, assign({ [at]: true })));
  await Promise.all((await Promise.all(requests)).map((finish) => finish()));
  expect(Object.keys((await site.data())!)).toHaveLength(14);
});

it.each<[string, Handler]>([
  ['a stream', (data, _, response) => add(data) && response.write('x'.repeat(2 ** 21))],
  ['early headers', (data, _, response) => add(data) && response.flushHeaders()],
  [
    'writeHead()',
    (data, _, response) => response.writeHead(200) && add(data) && response.write('x'),
  ],
])('a change before the first byte of %s is seen by the next request', async (_, start) => {
  const site = await loggedIn();
  site.lag(true);
  await site.open(1, (data, request, response) => [start(data, request, response), response][1]);
  expect(await site.send(0, (data) => data.count)).toBe(1);
});

it('a stream fails if its new session cannot be saved', async () => {
  const site = await sessionSite('local');
  site.inject('write', failing('access-denied'));
  const stream: Handler = (data, _, response) =>
    Reflect.set(data, 'count', 1) && response.write('x') && response;
  expect([await site.send(0, stream), site.logged().length]).toEqual(['failed', 1]);
});

it.each(['exact', 'local'] as const)('%s: expires = false lasts for ttlMs', async (kind) => {
  const site = await loggedIn(kind);
  await site.send(0, (_, { session }) => Reflect.set(session.cookie, 'expires', false));
  await site.pass(500_000);
  expect(await site.send(0, (data) => data.user)).toBe('ada');
});

const slowHandlers: Record<string, Handler> = {
  reads: () => {},
  changes: add,
  'calls save()': (data, { session }) => add(data) && promisify(session.save).call(session),
};
for (const kind of ['exact', 'local'] as const)
  it.each(Object.keys(slowHandlers))(
    `${kind}: a session outlasts a request that %s`,
    async (name) => {
      vi.useFakeTimers({ toFake: ['Date'] });
      onTestFinished(() => void vi.useRealTimers());
      const site = await loggedIn(kind);
      const finish = await begin(site, 0, slowHandlers[name]!);
      vi.setSystemTime(Date.now() + 150_000);
      await site.pass(150_000);
      await finish();
      expect(await site.data()).toEqual({ user: 'ada', count: name === 'reads' ? 0 : 1 });
    },
  );

it.each([false, true])('a response without a body shows if its save fails: %s', async (fails) => {
  const site = await loggedIn();
  if (fails) site.inject('write', failing('access-denied'));
  const { status } = await site.open(
    0,
    (data, _, response) => add(data) && response.status(204).end(),
  );
  expect([status, (await site.data())?.count]).toEqual(fails ? [500, 0] : [204, 1]);
});

it('a save fails once its expired session has been deleted', async () => {
  const site = await loggedIn();
  const finish = await begin(site, 0, add);
  await site.pass(500_000);
  expect([await finish(), await site.data()]).toEqual(['failed', undefined]);
});

it('a read adds its session to a full copy, unless the session was destroyed meanwhile', async () => {
  preferCopies();
  const t = rig();
  const settings = { prefix: 's/', ttlMs: 900_000, call: {}, staleMs: 60_000, bytesMax: 1_000 };
  const sessions = new LocalSessions(t.store, settings);
  for (const at of numbers(10)) await sessions.set(`${at}`, {});
  await t.pass(1_000);
  const page = async (id: string) => {
    sessions.entering = { stamp: 'same', stamper: () => 'same' };
    return sessions.get(id);
  };
  for (const _ of numbers(3)) await page('0');
  expect(t.sent('get')).toBe(1);
  t.inject('get', async (send) => {
    const reply = await send();
    await t.other.delete('s/1');
    await t.sleep(1);
    return reply;
  });
  expect([await t.within(1, page('1')), await page('1')]).toEqual([{}, undefined]);
});

function setSpace(
  { cluster: { memory } }: Pick<ReturnType<typeof rig>, 'cluster'>,
  space: number,
): void {
  const apply = Object.getPrototypeOf(memory).apply.bind(memory);
  memory.apply = (command) => apply(command.type === 'store' ? { ...command, space } : command);
}

it.each(['exact', 'local'] as const)(
  '%s: a full store takes logouts, within a margin',
  async (kind) => {
    const site = await loggedIn(kind);
    const saving =
      (fields: Data): Handler =>
      (data, { session }) => {
        Object.assign(data, fields);
        return promisify(session.save).call(session);
      };
    setSpace(site, spaceLevels.exhausted);
    expect(await site.send(0, saving({ user: null }))).toBe('failed');
    setSpace(site, spaceLevels.full);
    for (const fields of [{ count: 1 }, { user: null, note: 'x'.repeat(2_000) }])
      expect(await site.send(0, saving(fields))).toBe('failed');
    await site.send(0, saving({ user: null, note: 'bye' }));
    expect(await site.data()).toEqual({ user: null, count: 0, note: 'bye' });
    await site.send(0, (_, { session }) => promisify(session.destroy).call(session));
    expect(await site.data()).toBeUndefined();
  },
);

it('a full store responds to a logout that regenerates the session', async () => {
  const site = await loggedIn();
  setSpace(site, spaceLevels.full);
  expect(await site.send(0, (_, { session }) => promisify(session.regenerate).call(session))).toBe(
    null,
  );
  expect(await site.other.entries().next()).toMatchObject({ done: true });
  expect(site.logged()).toContainEqual({ err: expect.objectContaining({ code: 'no-space' }) });
});

it('an assignment that is stored does not undo later changes at the next save', async () => {
  const site = await loggedIn();
  await site.send(0, async (data, { session }) => {
    data.user = 'bob';
    await promisify(session.save).call(session);
    await site.send(1, assign({ user: null }));
    add(data);
  });
  expect(await site.data()).toEqual({ user: null, count: 1 });
});

it('a full store takes invalidations, within a margin', async () => {
  const t = rig();
  const [here, there] = [t.store, t.other].map((store) =>
    store.cache('c', json(), { ttlMs: 900_000, staleMs: 60_000 }),
  );
  setSpace(t, spaceLevels.full);
  for (const price of [1, 2, 3]) {
    expect(await there!.getOrSet('tea', () => price)).toBe(price);
    await t.within(100, here!.invalidate({ keys: ['tea'] }));
  }
  setSpace(t, spaceLevels.exhausted);
  await rejects(here!.clear(), 'no-space');
});
