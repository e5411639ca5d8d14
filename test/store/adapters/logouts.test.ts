/** A request that outlasts a logout must not bring the session back. */
import { promisify } from 'node:util';
import session from 'express-session';
import { expect, it, onTestFinished } from 'vitest';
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
