/** A request that outlasts a logout must not bring the session back. */
import { promisify } from 'node:util';
import session from 'express-session';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SessionMap } from '../../../src/adapters/express-session/session-map.ts';
import { sessionStore } from '../../../src/express-session.ts';
import { memoryStore } from '../../../src/store.ts';

async function loggedIn() {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const sessions = sessionStore(session, store);
  const set = promisify(sessions.set.bind(sessions));
  const first = { cookie: new session.Cookie(), user: 'ada' };
  await set('id', first);
  return {
    store,
    first,
    set,
    get: promisify(sessions.get.bind(sessions)),
    load: async () => (await promisify(sessions.load.bind(sessions))('id'))!,
    touch: (data: session.SessionData) =>
      new Promise<void>((end) => sessions.touch!('id', data, end)),
    logOut: () => promisify(sessions.destroy.bind(sessions))('id'),
  };
}

type Rig = Awaited<ReturnType<typeof loggedIn>>;

it.each<[string, (t: Rig) => Promise<session.SessionData>]>([
  ['created', async (t) => t.first],
  ['loaded', (t) => t.load()],
  ['saved', (t) => t.load().then((data) => t.set('id', data).then(() => data))],
  ['touched', (t) => t.load().then((data) => t.touch(data).then(() => data))],
])('a session that a request has %s stays destroyed', async (_, open) => {
  const t = await loggedIn();
  const slow = await open(t);
  await t.logOut();
  for (const page of [1, 2]) {
    await t.set('id', Object.assign(slow, { page }));
    expect(await t.get('id')).toBeNull();
  }
});

it('saves over an overlapping save, and under a new id', async () => {
  const t = await loggedIn();
  const [slow, quick] = [await t.load(), await t.load()];
  await t.set('id', Object.assign(quick, { page: 'quick' }));
  await t.set('id', Object.assign(slow, { page: 'slow' }));
  expect(await t.get('id')).toMatchObject({ page: 'slow' });
  await t.logOut();
  await t.set('new', slow);
  expect(await t.get('new')).toMatchObject({ user: 'ada' });
});

it.each<[string, object]>([
  ['deletes the user', { user: undefined }],
  ['sets the user to null', { user: null }],
  ['clears an inner field', { passport: {} }],
  ['empties a list', { roles: [] }],
])('a logout that only %s stays in effect', async (_, cleared) => {
  const t = await loggedIn();
  await t.set('id', Object.assign(t.first, { passport: { user: 1 }, roles: ['admin'] }));
  const [slow, quick] = [await t.load(), await t.load()];
  await t.set('id', Object.assign(quick, cleared));
  const loggedOut = await t.get('id');
  for (const page of [1, 2]) {
    await t.set('id', Object.assign(slow, { page }));
    expect(await t.get('id')).toEqual({ ...loggedOut, page });
  }
});

it('a logout prevails among many overlapping saves', async () => {
  const t = await loggedIn();
  const all = await Promise.all(Array.from({ length: 300 }, t.load));
  Object.assign(all.at(-1)!, { user: null });
  await Promise.all(all.map((each, page) => t.set('id', Object.assign(each, { page }))));
  expect(await t.get('id')).toMatchObject({ user: null });
});

it('after a save that overlapped another, the next one starts from what the request saved', async () => {
  const t = await loggedIn();
  const [slow, quick] = [await t.load(), await t.load()];
  await t.set('id', Object.assign(quick, { page: 1 }));
  await t.set('id', Object.assign(slow, { user: null, token: 'secret' }));
  await t.set('id', Object.assign(await t.load(), { token: null }));
  await t.set('id', Object.assign(slow, { user: 'bob' }));
  expect(await t.get('id')).toMatchObject({ user: 'bob', token: null });
});

it('a save that changes nothing does not bring back the previous user', async () => {
  const t = await loggedIn();
  const slow = await t.load();
  for (const user of [null, 'bob']) await t.set('id', Object.assign(await t.load(), { user }));
  await t.set('id', slow);
  expect(await t.get('id')).toMatchObject({ user: 'bob' });
});

it.each([undefined, 'id'])(
  "Fastify's copy does not replace the next user (generation %s)",
  async (generation) => {
    const t = await loggedIn();
    const sessions = Object(sessionStore({ Store: class {} }, t.store));
    const slow = await new Promise<object>((resolve) =>
      sessions.get('id', (_: unknown, found: object) => resolve({ ...found })),
    );
    for (const user of [null, 'bob']) await t.set('id', Object.assign(await t.load(), { user }));
    const expected = await t.get('id');
    for (const page of [1, 2]) {
      await promisify(sessions.compareAndSet)('id', generation, Object.assign(slow, { page }));
      expect(await t.get('id')).toEqual(expected);
    }
  },
);

it.each<[string, unknown[], unknown, unknown]>([
  ['shows a message', ['saved', null, 'sent'], null, null],
  ['shows a list of messages', [['saved'], [], ['sent']], [], []],
  ['ignores a list of messages', [{ info: ['a'] }, {}, { info: ['b'] }], { info: ['a'] }, {}],
  ['adds to a cart', [['a'], [], ['b']], ['a', 'c'], ['a', 'c']],
  ['removes from a cart', [['a', 'b'], [], ['c']], ['a'], ['a']],
])('a request that %s is saved after a refill', async (_, [first, ...later], own, expected) => {
  const t = await loggedIn();
  await t.set('id', Object.assign(t.first, { field: first }));
  const slow = await t.load();
  for (const field of later) await t.set('id', Object.assign(await t.load(), { field }));
  await t.set('id', Object.assign(slow, { field: own, order: 7 }));
  expect({ ...(await t.get('id')), cookie: undefined }).toEqual({
    user: 'ada',
    field: expected,
    order: 7,
  });
});

it('without the history, a save brings no replaced value back', async () => {
  const t = await loggedIn();
  const [slow, login] = [await t.load(), await t.load()];
  await t.set('id', Object.assign(await t.load(), { user: 'bob' }));
  const spy = vi.spyOn(SessionMap.prototype, 'readPrevious').mockResolvedValue(undefined);
  onTestFinished(() => spy.mockRestore());
  await t.set('id', Object.assign(slow, { page: 1 }));
  expect(await t.get('id')).toMatchObject({ user: 'bob' });
  await t.set('id', Object.assign(login, { user: 'eve' }));
  expect(await t.get('id')).toMatchObject({ user: 'eve' });
});

it.each([
  ['stays logged in', ['ada'], 'ada'],
  ['has logged out for the next', [null, 'bob'], null],
])('a slow save catches up with a busy session whose user %s', async (_, users, expected) => {
  const t = await loggedIn();
  let views = 1;
  const save = async (fields = {}) =>
    t.set('id', Object.assign(await t.load(), { views: ++views }, fields));
  await save({ flash: 'saved' });
  const slow = await t.load();
  for (const user of users) await save({ user });
  while (views < 100) await save();
  const { readPrevious } = SessionMap.prototype;
  let reads = 0;
  const spy = vi.spyOn(SessionMap.prototype, 'readPrevious');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(async function (this: SessionMap<unknown>, seen) {
    if (++reads % 10 === 0) await save();
    return readPrevious.call(this, seen);
  });
  await t.set('id', Object.assign(slow, { flash: null }));
  expect(await t.get('id')).toMatchObject({ user: expected, flash: null });
  expect(reads).toBeLessThan(200);
});

it.each([
  ['destroys the session', undefined],
  ['clears a field', undefined],
  ['clears a field', 'id'],
])("a logout that %s outlasts Fastify's copy of it (generation %s)", async (how, generation) => {
  const t = await loggedIn();
  const sessions = Object(sessionStore({ Store: class {} }, t.store));
  const slow = await new Promise<object>((resolve) =>
    sessions.get('id', (_: unknown, found: object) => resolve({ ...found })),
  );
  expect(JSON.parse(JSON.stringify(slow))).toEqual(await t.get('id'));
  if (how === 'destroys the session') await t.logOut();
  else await t.set('id', Object.assign(await t.load(), { user: null }));
  for (const page of [1, 2]) {
    Object.assign(slow, { page });
    if (generation === undefined) await promisify(sessions.set)('id', slow);
    else await promisify(sessions.compareAndSet)('id', generation, slow);
    expect(await t.get('id')).toEqual(
      how === 'clears a field' ? expect.objectContaining({ user: null, page }) : null,
    );
  }
});
