/** One Express application on two instances, which runs scripted requests with any kind of session store. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import express, { type ErrorRequestHandler, type Request, type Response } from 'express';
import session from 'express-session';
import { onTestFinished } from 'vitest';
import { localSessions, sessionStore } from '../../../src/express-session.ts';
import { override, rig } from './rig.ts';
import { preferCopies, sessionOptions } from './session-rig.ts';

export type Data = Record<string, unknown>;
export type Handler = (data: Data, request: Request, response: Response) => unknown;

const options = { ...sessionOptions, rolling: true, cookie: { maxAge: 100_000 } };

/** @param options `findsBusy` lets it read from the store instead, which most tests of stale copies would cause */
export async function sessionSite(kind: 'memory' | 'exact' | 'local', { findsBusy = false } = {}) {
  if (!findsBusy) preferCopies();
  const t = rig();
  /** The feed's deliveries that a lag holds back. */
  let delayed: (() => unknown)[] | undefined;
  const { backend } = t.store.core.client;
  const watch = backend.watch.bind(backend);
  override(backend, {
    watch: (range, receiver) =>
      watch(range, {
        ...receiver,
        received: (...args) =>
          delayed ? delayed.push(() => receiver.received(...args)) > 0 : receiver.received(...args),
      }),
  });
  const stored = kind === 'memory' ? new session.MemoryStore() : sessionStore(session, t.other);
  const handlers: Handler[] = [];
  const errors: unknown[] = [];
  const app = express();
  for (const [at, store] of [t.store, t.other].entries()) {
    const middleware =
      kind === 'local'
        ? localSessions(session, store, { ...options, staleMs: 60_000 })
        : session({ ...options, store: kind === 'exact' ? sessionStore(session, store) : stored });
    app.get(`/${at}/:handler`, middleware, async (request, response) => {
      const handler = handlers[Number(request.params.handler)]!;
      const result = await handler(Object(request.session), request, response);
      if (result !== response) response.json(result ?? null);
    });
  }
  app.use(((error, _request, response, _next) => {
    errors.push(error.code);
    if (!response.headersSent) response.sendStatus(500);
  }) as ErrorRequestHandler);
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const jar = new Map<string, string>();
  const id = () => /s%3A(.*?)\./.exec(jar.get('connect.sid') ?? '')?.[1] ?? 'none';
  const load = () => promisify(stored.get.bind(stored))(id());

  /** Resolves with the headers. A front end that forwards the cookies does not return the new stamp. */
  const open = async (instance: number, handler: Handler, { isForwarded = false } = {}) => {
    const cookie = [...jar].map((pair) => pair.join('=')).join('; ');
    const path = `${instance}/${handlers.push(handler) - 1}`;
    const response = await fetch(`${url}/${path}`, { headers: { cookie } });
    for (const line of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^(.*?)=([^;]*)/.exec(line)!;
      if (!isForwarded || name === 'connect.sid') jar.set(name, value);
    }
    return response;
  };
  return {
    ...t,
    jar,
    errors,
    open,
    /** The response's value, or `failed`. */
    async send(...args: Parameters<typeof open>): Promise<unknown> {
      const response = await open(...args);
      const text = await response.text();
      await t.pass(0);
      return response.ok ? JSON.parse(text) : 'failed';
    },
    /** The stored fields of the browser's session. */
    async data(): Promise<Data | undefined> {
      const found = await load();
      return found ? JSON.parse(JSON.stringify({ ...found, cookie: undefined })) : undefined;
    },
    async setData(data: Data): Promise<void> {
      const { cookie } = (await load())!;
      await promisify(stored.set.bind(stored))(id(), { ...data, cookie });
    },
    /** Stops or resumes the first instance's feed. */
    lag(isLagging: boolean): void {
      if (!isLagging) for (const deliver of delayed ?? []) deliver();
      delayed = isLagging ? (delayed ?? []) : undefined;
    },
  };
}

export type SessionSite = Awaited<ReturnType<typeof sessionSite>>;

/** Starts a request, and resolves once it has its session. The result runs its handler. */
export async function begin(site: SessionSite, instance: number, handler: Handler) {
  let resume!: () => void;
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  let result!: Promise<unknown>;
  await new Promise<void>((entered) => {
    result = site.send(instance, async (...args) => {
      entered();
      await resumed;
      return handler(...args);
    });
  });
  return (): Promise<unknown> => {
    resume();
    return result;
  };
}
