/** Overlapping saves keep each other's changes, and none brings a session back after a logout. */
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
  "Fastify's copy saves its change, and keeps the next user (generation %s)",
  async (generation) => {
    const t = await loggedIn();
    const sessions = Object(sessionStore({ Store: class {} }, t.store));
    const slow = await new Promise<object>((resolve) =>
      sessions.get('id', (_: unknown, found: object) => resolve({ ...found })),
    );
    for (const user of [null, 'bob']) await t.set('id', Object.assign(await t.load(), { user }));
    for (const page of [1, 2]) {
      await promisify(sessions.compareAndSet)('id', generation, Object.assign(slow, { page }));
      expect(await t.get('id')).toMatchObject({ user: 'bob', page });
    }
  },
);

it.each<[string, unknown[], unknown, unknown]>([
  ['leaves a counter alone', [2, 0, 1], 2, 1],
  ['leaves a role alone', ['admin', 'user'], 'admin', 'user'],
  ['sets a new code after the old one was used', [1, undefined], 2, 2],
  ['shows a message', ['saved', null, 'sent'], null, null],
  ['adds to a list', [['a'], [], ['b']], ['a', 'c'], ['a', 'c']],
  ['adds a message', [{ info: ['a'] }, {}], { info: ['a', 'b'] }, { info: ['a', 'b'] }],
  [
    'changes a sibling',
    [{ a: { b: 1 } }, { a: { b: 2 } }],
    { a: { b: 1, c: 3 } },
    { a: { b: 2, c: 3 } },
  ],
  [
    'deletes a sibling',
    [
      { a: 1, b: 1 },
      { a: 1, b: 2 },
    ],
    { b: 1 },
    { b: 2 },
  ],
  ['creates the same object', [undefined, { a: 1 }], { b: 2 }, { a: 1, b: 2 }],
  [
    'sets a new message after the old one was shown',
    [{ text: 'a' }, undefined],
    { text: 'b' },
    { text: 'b' },
  ],
  [
    'replaces a nested object that is null',
    [{ a: { id: 1 } }, { a: null }],
    { a: { id: 2 } },
    { a: { id: 2 } },
  ],
  ['copies a deleted object', [{ id: 1 }, undefined], { id: 1 }, undefined],
  [
    'sets __proto__',
    [{}, { a: 1 }],
    JSON.parse('{"__proto__":1}'),
    JSON.parse('{"a":1,"__proto__":1}'),
  ],
])('a slow request that %s saves only its changes', async (_, [first, ...later], own, expected) => {
  const t = await loggedIn();
  await t.set('id', Object.assign(t.first, { field: first }));
  const slow = await t.load();
  for (const field of later) await t.set('id', Object.assign(await t.load(), { field }));
  const history = vi.spyOn(SessionMap.prototype, 'readPrevious');
  onTestFinished(() => history.mockRestore());
  await t.set('id', Object.assign(slow, { field: own, order: 7 }));
  expect({ ...(await t.get('id')), cookie: undefined }).toEqual({
    user: 'ada',
    field: expected,
    order: 7,
  });
  expect(history).not.toHaveBeenCalled();
});

it('300 overlapping saves into one object are all kept', async () => {
  const t = await loggedIn();
  const all = await Promise.all(Array.from({ length: 300 }, t.load));
  await Promise.all(
    all.map((each, at) => t.set('id', Object.assign(each, { files: { [at]: 1 } }))),
  );
  expect(Object.keys(Object(await t.get('id')).files)).toHaveLength(300);
});

it('a slow save keeps the lifetime that another request chose', async () => {
  const t = await loggedIn();
  const [slow, quick] = [await t.load(), await t.load()];
  quick.cookie.maxAge = 60_000;
  await t.set('id', quick);
  await t.set('id', Object.assign(slow, { page: 1 }));
  expect(await t.get('id')).toMatchObject({ page: 1 });
  await t.store.advance(61_000);
  expect(await t.get('id')).toBeNull();
});

it('an object that was not loaded overwrites the session', async () => {
  const t = await loggedIn();
  await t.set('id', Object.assign({ cookie: t.first.cookie }, { page: 1 }));
  expect(await t.get('id')).not.toHaveProperty('user');
});

it('a change is taken back while its save is in flight', async () => {
  const t = await loggedIn();
  const data = await t.load();
  await Promise.all(['bob', 'ada'].map((user) => t.set('id', Object.assign(data, { user }))));
  expect(await t.get('id')).toMatchObject({ user: 'ada' });
});

it('a change is taken back after the reply to its save was lost', async () => {
  const t = await loggedIn();
  const data = await t.load();
  const { write } = SessionMap.prototype;
  const spy = vi.spyOn(SessionMap.prototype, 'write');
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementationOnce(async function (this: SessionMap<unknown>, ...args) {
    await write.apply(this, args);
    throw new Error('lost');
  });
  await expect(t.set('id', Object.assign(data, { user: 'bob' }))).rejects.toThrow('lost');
  await t.set('id', Object.assign(data, { user: 'ada' }));
  expect(await t.get('id')).toMatchObject({ user: 'ada' });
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

it.each([undefined, null, { a: null }, {}])(
  'a change inside an object is left out of %j',
  async (field) => {
    const t = await loggedIn();
    await t.set('id', Object.assign(t.first, { field: { a: { id: 1 } } }));
    const slow = Object(await t.load());
    await t.set('id', Object.assign(await t.load(), { field }));
    slow.field.a.id = 2;
    await t.set('id', Object.assign(slow, { order: 7 }));
    expect({ ...(await t.get('id')), cookie: undefined }).toEqual({ user: 'ada', field, order: 7 });
  },
);
