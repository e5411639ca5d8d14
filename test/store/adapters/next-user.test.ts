/** A slow request outlasts its user's logout and another user's login, neither of which regenerates the session. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import express from 'express';
import session from 'express-session';
import { describe, expect, it, onTestFinished } from 'vitest';
import { localSessions, sessionStore } from '../../../src/express-session.ts';
import { memoryStore, type Store } from '../../../src/store.ts';
import { preferCopies, Visitor } from '../support/session-rig.ts';

type Data = Record<string, unknown>;
type Handler = (data: Data) => unknown;
type Respond = (action: string, session: unknown) => Promise<string>;

const options = { secret: 's'.repeat(32), saveUninitialized: false, cookie: { secure: false } };

async function serve(store: Store, isLocal: boolean, respond: Respond): Promise<string> {
  const server = express()
    .use(
      isLocal
        ? localSessions(session, store, { ...options, resave: false, staleMs: 60_000 })
        : session({ ...options, resave: false, store: sessionStore(session, store) }),
    )
    .get('/:action', async ({ params, session }, response) => {
      response.end(await respond(params.action, session));
    })
    .listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe.each([
  ['sessionStore()', false],
  ['localSessions()', true],
])('%s', (_, isLocal) => {
  /** The session after a request of Ada's, during which other requests have assigned `meanwhile`. */
  async function outcome(meanwhile: readonly Data[], slowly: Handler): Promise<unknown> {
    preferCopies();
    const store = memoryStore();
    onTestFinished(() => store.close());
    const handlers: Handler[] = [];
    const url = await serve(store, isLocal, async (action, data) =>
      JSON.stringify((await handlers[Number(action)]!(data as Data)) ?? null),
    );
    const browser = new Visitor();
    const send = (handler: Handler) => browser.get(url, String(handlers.push(handler) - 1));
    const assign = (fields: Data) => send((data) => void Object.assign(data, fields));
    await assign({ user: { name: 'ada' }, views: 1 });
    const [started, resumed] = [Promise.withResolvers(), Promise.withResolvers()];
    const slow = send(async (data) => {
      started.resolve([data.user, data.views]);
      await resumed.promise;
      await slowly(data);
    });
    await started.promise;
    for (const fields of meanwhile) await assign(fields);
    resumed.resolve(undefined);
    expect(await slow).toBeNull();
    return send(({ user, views, isVerified }) => ({ user, views, isVerified }));
  }

  const bob = { user: { name: 'bob' } };
  const verify: Handler = (data) => Object.assign(data, { isVerified: true });

  it.each<[string, Handler]>([
    ['adds a field', verify],
    ['changes the user', (data) => Object.assign(data, { user: { name: 'Ada' } })],
    [
      'saves twice',
      async (data) => {
        await new Promise((resolve) => Object(verify(data)).save(resolve));
        data.views = 9;
      },
    ],
  ])('the next user gets nothing from a request that %s', async (_, slowly) => {
    for (const user of [null, undefined, {}])
      expect(await outcome([{ user }, bob, { views: 2 }], slowly)).toEqual({ ...bob, views: 2 });
  });

  it('a logout may clear only a flag, which the next login sets as it was', async () => {
    expect(await outcome([{ views: 0 }, { ...bob, views: 1 }], verify)).toEqual({
      ...bob,
      views: 1,
    });
  });

  it('a slow logout still logs out', async () => {
    const logOut: Handler = (data) => Object.assign(data, { user: null });
    expect(await outcome([{ views: 0 }, { views: 2 }], logOut)).toEqual({
      user: null,
      views: 0,
    });
  });

  it('a request that clears a field brings neither the previous user back, nor its changes to the next', async () => {
    const slowly: Handler = (data) => Object.assign(data, { views: 0, isVerified: true });
    expect(await outcome([{ user: null }, bob, { views: 0 }, { views: 2 }], slowly)).toEqual({
      user: null,
      views: 0,
      isVerified: true,
    });
  });

  it('without a logout, the later save wins', async () => {
    expect(await outcome([{ views: 2 }, { views: 3 }], verify)).toEqual({
      user: { name: 'ada' },
      views: 1,
      isVerified: true,
    });
  });
});
