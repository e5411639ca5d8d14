/** A slow request outlasts its user's logout and another user's login. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import express, { type Request } from 'express';
import session from 'express-session';
import { describe, expect, it, onTestFinished } from 'vitest';
import { localSessions, sessionStore } from '../../../src/express-session.ts';
import { memoryStore, type Store } from '../../../src/store.ts';
import { preferCopies, Visitor } from '../support/session-rig.ts';

type Data = Record<string, unknown>;
type Handler = (data: Data, request: Request) => unknown;
type Respond = (action: string, request: Request) => Promise<string>;

const options = { secret: 's'.repeat(32), saveUninitialized: false, cookie: { secure: false } };

async function serve(store: Store, isLocal: boolean, respond: Respond): Promise<string> {
  const server = express()
    .use(
      isLocal
        ? localSessions(session, store, { ...options, resave: false, staleMs: 60_000 })
        : session({ ...options, resave: false, store: sessionStore(session, store) }),
    )
    .get('/:action', async (request, response) => {
      response.end(await respond(request.params.action, request));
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
  /** The session after a request of Ada's, during which other requests have assigned or run `meanwhile`. */
  async function outcome(
    meanwhile: readonly (Data | Handler)[],
    slowly: Handler,
  ): Promise<unknown> {
    preferCopies();
    const store = memoryStore();
    onTestFinished(() => store.close());
    const handlers: Handler[] = [];
    const url = await serve(store, isLocal, async (action, request) =>
      JSON.stringify((await handlers[Number(action)]!(Object(request.session), request)) ?? null),
    );
    const browser = new Visitor();
    const send = (handler: Handler) => browser.get(url, String(handlers.push(handler) - 1));
    const assign = (fields: Data) => send((data) => void Object.assign(data, fields));
    await assign({ user: { name: 'ada' }, views: 1 });
    const [started, resumed] = [Promise.withResolvers(), Promise.withResolvers()];
    const slow = send(async (data, request) => {
      started.resolve([data.user, data.views]);
      await resumed.promise;
      await slowly(data, request);
    });
    await started.promise;
    for (const each of meanwhile) await (typeof each === 'function' ? send(each) : assign(each));
    resumed.resolve(undefined);
    expect(await slow).toBeNull();
    return send(({ user, views, isVerified }) => ({ user, views, isVerified }));
  }

  const bob = { user: { name: 'bob' } };
  const verify = (data: Data) => Object.assign(data, { isVerified: true });

  const logInBob: Handler = async (_, request) => {
    await promisify(request.session.regenerate).call(request.session);
    Object.assign(request.session, bob);
  };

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
  ])('after regenerate(), the next user gets nothing from a request that %s', async (_, slowly) => {
    expect(await outcome([logInBob, { views: 2 }], slowly)).toEqual({ ...bob, views: 2 });
  });

  it('without regenerate(), the next user stays, and gets what the request changed', async () => {
    expect(await outcome([{ user: null }, bob], verify)).toEqual({
      ...bob,
      views: 1,
      isVerified: true,
    });
  });

  it('a change to a user who has logged out is left out', async () => {
    const rename: Handler = (data) => {
      Object(data.user).name = 'Ada';
      data.views = 2;
    };
    expect(await outcome([{ user: null }], rename)).toEqual({ user: null, views: 2 });
  });

  it.each([
    ['a new object is saved', { name: 'cy' }, { name: 'cy' }],
    ['an equal one is no change', { name: 'ada' }, null],
  ])('in place of an object that is gone, %s', async (_, user, expected) => {
    const assign: Handler = (data) => Object.assign(data, { user, views: 2 });
    expect(await outcome([{ user: null }], assign)).toEqual({ user: expected, views: 2 });
  });

  it('an object that the request has saved does not come back with its next change', async () => {
    const rename: Handler = async (data, request) => {
      data.user = { name: 'cy' };
      await promisify(request.session.save).call(request.session);
      const { sessionStore: store, sessionID: id } = request;
      await promisify(store.set).call(store, id, Object({ cookie: data.cookie, user: null }));
      Object(data.user).name = 'Cy';
    };
    expect(await outcome([], rename)).toEqual({ user: null });
  });

  it('a slow logout still logs out', async () => {
    const logOut: Handler = (data) => Object.assign(data, { user: null });
    expect(await outcome([{ views: 0 }, { views: 2 }], logOut)).toEqual({ user: null, views: 2 });
  });

  it('a field that was cleared and refilled drops no save', async () => {
    expect(await outcome([{ views: 0 }, { views: 3 }], verify)).toEqual({
      user: { name: 'ada' },
      views: 3,
      isVerified: true,
    });
  });
});
