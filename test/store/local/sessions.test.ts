/** Local sessions in Express, with an instance whose copy stops following the store. */
import { promisify } from 'node:util';
import type { Request, Response } from 'express';
import session from 'express-session';
import { expect, it, vi } from 'vitest';
import { LocalSessions } from '../../../src/adapters/express-session/local-sessions.ts';
import { localSessions, sessionStore } from '../../../src/express-session.ts';
import { failing, numbers, override, rejects, rig } from '../support/rig.ts';
import {
  localSite,
  metric,
  preferCopies,
  type SiteOptions,
  sessionOptions,
  site,
  Visitor,
} from '../support/session-rig.ts';
import { all } from '../support/virtual-cluster.ts';

async function setUp(options: SiteOptions = {}) {
  preferCopies();
  const t = rig();
  const { backend } = t.store.core.client;
  const watch = backend.watch.bind(backend);
  let isFrozen = false;
  override(backend, {
    watch: (range, receiver) =>
      watch(range, { ...receiver, received: (...args) => isFrozen || receiver.received(...args) }),
  });
  const [a, b] = [await localSite(t.store, options), await localSite(t.other, options)];
  const ada = new Visitor();
  await ada.get(b, 'add');
  await t.pass(1_000);
  const freeze = (): void => {
    isFrozen = true;
  };
  return { ...t, a, b, ada, freeze, stored: () => all(t.other.entries()) };
}

it.each([{}, { resave: true }, { rolling: true, cookie: { maxAge: 100_000 } }])(
  'serves pages until staleMs in an outage, with %j',
  async (options) => {
    const t = await setUp(options);
    t.cluster.setConnected(t.store, false);
    await t.pass(59_999);
    expect([await t.ada.get(t.a), await t.ada.get(t.a), t.sent('get')]).toEqual([1, 1, 0]);
    await t.pass(1);
    t.cluster.setConnected(t.store, true);
    t.inject('get', failing('access-denied'));
    const page = t.ada.get(t.a);
    await expect.poll(() => metric(t.store, 'local_misses_total'), { timeout: 60_000 }).toBe(1);
    await t.pass(2_000);
    expect(await page).toBe('access-denied');
  },
);

it.each([
  ['add', 2],
  ['save', 2],
  ['stream', 2],
  ['destroy', 0],
  ['revoke', 0],
  ['clear', 0],
])('a browser sees its own %s on an instance that lags', async (action, count) => {
  const t = await setUp();
  t.freeze();
  await t.ada.get(t.b, action);
  expect(t.ada.jar.has('connect.sid.stamp')).toBe(count > 0);
  expect(await t.ada.get(t.a)).toBe(count);
});

it("a browser sees a change of only the cookie's lifetime", async () => {
  const t = await setUp({ cookie: { maxAge: 8_900_000 } });
  t.freeze();
  await t.ada.get(t.b, 'remember');
  expect(await t.ada.get(t.a, 'lifetime')).toBe(9_000);
});

it.each(['destroy', 'regenerate'])(
  'a stale read revives no session after %s, and ends with staleMs',
  async (action) => {
    const t = await setUp({ ttlMs: 100_000 });
    const [{ key } = { key: '' }] = await t.stored();
    const copied = new Visitor(t.ada);
    t.freeze();
    await t.ada.get(t.b, action);
    await t.pass(10_000);
    expect(await copied.get(t.a)).toBe(1);
    if (action === 'destroy') expect(await copied.get(t.a, 'add')).toBe(2);
    await t.pass(50_000);
    expect([await t.other.get(key), await copied.get(t.a)]).toEqual([undefined, 0]);
  },
);

it('a save that has failed cannot arrive late and undo newer ones', async () => {
  const t = await setUp({ timeoutMs: 100 });
  t.inject('write', (send) => t.sleep(1_000).then(send));
  const failed = t.ada.get(t.a, 'save');
  await expect.poll(() => t.sent('write'), { timeout: 60_000 }).toBe(1);
  await t.pass(500);
  expect(await failed).toBe('timeout');
  for (const count of [2, 3]) expect(await t.ada.get(t.b, 'add')).toBe(count);
  await t.pass(1_000);
  expect(await t.ada.get(t.b)).toBe(3);
});

it('neither can its retry after a conflict', async () => {
  const t = await setUp({ timeoutMs: 100 });
  const overlapping = new Visitor(t.ada);
  t.inject('write', async (send) => {
    for (const _ of [2, 3]) await t.ada.get(t.b, 'add');
    return send();
  });
  t.inject('write', (send) => t.sleep(1_000).then(send));
  const failed = overlapping.get(t.a, 'save');
  await expect.poll(() => t.sent('write'), { timeout: 60_000 }).toBe(2);
  await t.pass(500);
  expect([await failed, await t.ada.get(t.b, 'add')]).toEqual(['timeout', 4]);
  await t.pass(1_000);
  expect(await t.ada.get(t.b)).toBe(4);
});

/** Sessions without a library, of which one is stored. */
async function bare() {
  const t = rig();
  const settings = { prefix: 's/', ttlMs: 1, call: {}, staleMs: 0, bytesMax: 1 };
  const sessions = new LocalSessions(t.store, settings);
  const cookie = { originalMaxAge: 900_000, expires: new Date(Date.now() + 900_000) };
  await sessions.set('id', { cookie });
  return { ...t, sessions, load: async () => Object(await sessions.get('id')) };
}

it.each([1, 50])('50 overlapping saves of %i values take a few attempts', async (values) => {
  const t = await bare();
  const loaded = await Promise.all(numbers(50).map(t.load));
  await Promise.all(
    loaded.map((each, at) => t.sessions.set('id', Object.assign(each, { count: at % values }))),
  );
  expect(t.requests.flat().filter((name) => name === 'write').length).toBeLessThan(200);
  expect(await t.load()).toHaveProperty('count');
});

it("Fastify's regeneration wins against any number of overlapping saves", async () => {
  const t = await bare();
  let count = 0;
  const overlap = () => t.other.put('s/id', JSON.stringify({ value: { count: ++count } }));
  t.inject('write', (send) => overlap().then(send), 4);
  const old = await t.load();
  const renewed = { ...old, __fastifySessionMetadata: { generation: 'new' } };
  await t.sessions.set('id', renewed, 'id');
  const late = t.sessions.set('id', Object.assign(old, { count }), 'id');
  await expect(late).rejects.toMatchObject({ code: 'ENOENT' });
  expect([count, await t.load()]).toEqual([4, renewed]);
});

it('reports a failure to shorten a session', async () => {
  const t = await bare();
  const loaded = await t.load();
  loaded.cookie.expires = new Date(Date.now() + 100_000);
  t.inject('write', failing('access-denied'));
  await rejects(t.sessions.set('id', loaded), 'access-denied');
});

it('serves a reading request without yielding, so that its response is written once', async () => {
  const t = rig();
  const sessions = localSessions(session, t.store, { ...sessionOptions, staleMs: 500 });
  const ended: boolean[] = [];
  const url = await site((request, response, next) => {
    sessions(request, response, next);
    ended.push(response.writableEnded);
  });
  const ada = new Visitor();
  await ada.get(url, 'add');
  await t.pass(1_000);
  // A new process reads from the store until a request has left its session unchanged.
  await ada.get(url);
  expect([await ada.get(url), ended]).toEqual([1, [false, false, true]]);
});

const change = (request: Request) => Object.assign(request.session, { count: 2 });

it.each<[string, (request: Request, response: Response) => unknown, number]>([
  ['saves', change, 2],
  ['saves after writeHead()', (request, response) => [change(request), response.writeHead(200)], 2],
  ['runs save()', (request) => change(request).save(), 2],
  ['runs destroy()', (request) => request.session.destroy(() => {}), 0],
  ['unsets the session', (request) => Reflect.set(request, 'session', null), 0],
])(
  'sends nothing while it %s, because a browser would follow a redirect at once',
  async (_, act, count) => {
    const t = await setUp();
    const sessions = localSessions(session, t.store, {
      ...sessionOptions,
      staleMs: 0,
      unset: 'destroy',
    });
    let whileWriting: unknown;
    const url = await site((request, response) =>
      sessions(request, response, () => {
        t.cluster.setConnected(t.store, false);
        const sentBefore = response.socket!.bytesWritten;
        act(request, response);
        response.end('"done"');
        setImmediate(() => {
          whileWriting = [
            response.headersSent,
            response.writableEnded,
            response.socket!.bytesWritten === sentBefore,
          ];
        });
      }),
    );
    const page = t.ada.get(url);
    await expect.poll(() => whileWriting, { timeout: 60_000 }).toBeDefined();
    expect(whileWriting).toEqual([true, false, true]);
    t.cluster.setConnected(t.store, true);
    await t.pass(2_000);
    expect([await page, await t.ada.get(t.b)]).toEqual(['done', count]);
  },
);

it('the ordinary adapter works where a library has replaced the global Promise', async () => {
  const sessions = sessionStore(session, rig().store);
  const get = promisify(sessions.get);
  vi.stubGlobal('Promise', class extends Promise<unknown> {});
  const missing = get('id');
  vi.unstubAllGlobals();
  expect(await missing).toBeNull();
});

it('rejects a touch without an id', async () => {
  const { sessions } = await bare();
  await rejects(Reflect.apply(sessions.touch, sessions, [undefined, {}]), 'invalid-name');
});

it('a save from a stale copy fails its response, and the repeated request succeeds', async () => {
  const t = await setUp();
  const forwarded = new Visitor(t.ada);
  t.freeze();
  for (const _ of [2, 3]) await t.ada.get(t.b, 'add');
  expect([await forwarded.get(t.a, 'add'), await forwarded.get(t.a, 'add')]).toEqual(['500', 4]);
});

it("bypasses the copy after this instance's own write, and for reload()", async () => {
  const t = await setUp();
  const copies = [new Visitor(t.ada), new Visitor(t.ada)];
  t.freeze();
  await t.ada.get(t.b, 'add');
  expect(await copies[0]!.get(t.a, 'reload')).toBe(2);
  await t.ada.get(t.a, 'destroy');
  expect(await copies[1]!.get(t.a)).toBe(0);
});

it("gives the stamp the cookie's attributes, and sends it only when it changes", async () => {
  const t = await setUp({
    name: 'id',
    cookie: { sameSite: 'strict', domain: 'example.test', maxAge: 100_000 },
  });
  const [id, stamp] = t.ada.received.map((line) => line.replace(/=.*?;/, ';'));
  expect(stamp).toBe(id!.replace('id', 'id.stamp'));
  for (const visitor of [t.ada, new Visitor()]) {
    await visitor.get(t.a);
    expect(visitor.received).toEqual([]);
  }
  expect((await setUp({ cookie: { secure: true } })).ada.received).toEqual([]);
});

it('extends a session without a read, and lets the copy expire', async () => {
  const t = await setUp({ ttlMs: 10_000 });
  for (const _ of [1, 2, 3]) {
    await t.pass(8_000);
    expect([await t.ada.get(t.a), t.sent('get')]).toEqual([1, 0]);
  }
  await t.pass(0);
  t.freeze();
  await t.pass(10_000);
  expect(await t.ada.get(t.a)).toBe(0);
});

it.each([
  [{}, 1],
  [{ staleMs: 0 }, 3],
  [{ bytesMax: 10 }, 3],
])("with %j, reads sessionStore()'s session %i times for three pages", async (options, reads) => {
  const t = rig();
  const ada = new Visitor();
  const prefix = 'web/';
  await ada.get(
    await site(session({ ...sessionOptions, store: sessionStore(session, t.other, { prefix }) })),
    'add',
  );
  const url = await localSite(t.store, { ...options, prefix, secret: ['new', 'test'] });
  await t.pass(0);
  for (const _ of [1, 2, 3]) expect(await ada.get(url)).toBe(1);
  expect(t.sent('get')).toBe(reads);
});

it('the ordinary adapter reads once per request, and its touch overwrites no later change', async () => {
  const t = rig();
  const url = await site(
    session({ ...sessionOptions, store: sessionStore(session, t.store, { ttlMs: 10_000 }) }),
  );
  const ada = new Visitor();
  await ada.get(url, 'add');
  await ada.get(url, 'save');
  await t.pass(5_000);
  t.inject('write', (send) => t.other.deleteAll().then(send));
  await ada.get(url);
  expect([t.sent('get'), t.sent('write'), await all(t.other.entries())]).toEqual([2, 3, []]);
});

it.each([{ staleMs: undefined }, { staleMs: 1 / 0 }, { store: {} }, { bytesMax: -1 }])(
  'rejects %o',
  async (wrong) => {
    await rejects(
      () => localSite(rig().store, wrong as object),
      'invalid-config',
      ...Object.keys(wrong),
    );
  },
);
