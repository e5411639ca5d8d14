/** Express applications with local sessions, and a browser that keeps their cookies. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import express, { type ErrorRequestHandler, type RequestHandler } from 'express';
import session, { type SessionOptions } from 'express-session';
import { onTestFinished, vi } from 'vitest';
import { BusySessions } from '../../../src/adapters/express-session/busy-sessions.ts';
import { type LocalSessionOptions, localSessions } from '../../../src/express-session.ts';
import type { Store } from '../../../src/store.ts';

export const sessionOptions = { secret: 'test', resave: false, saveUninitialized: false };
export type SiteOptions = Partial<SessionOptions & LocalSessionOptions>;

/** Until the test ends, sessions are read from their copies however often they are saved, as in a site that mostly reads. */
export function preferCopies(): void {
  const spy = vi.spyOn(BusySessions.prototype, 'prefersStore').mockReturnValue(false);
  onTestFinished(() => spy.mockRestore());
}

export function localSite(store: Store, options: SiteOptions = {}): Promise<string> {
  return site(localSessions(session, store, { ...sessionOptions, staleMs: 60_000, ...options }));
}

/** Each path responds with the session's count, or with an error's code. */
export async function site(sessions: RequestHandler): Promise<string> {
  const app = express().use(sessions);
  app.get('/:action', async (request, response) => {
    const { action } = request.params;
    const data = () => Object(request.session) as { count?: number };
    const { sessionStore, sessionID } = request;
    if (action === 'regenerate' || action === 'destroy' || action === 'reload')
      await promisify(request.session[action]).call(request.session);
    if (['add', 'regenerate', 'stream', 'save'].includes(action))
      data().count = (data().count ?? 0) + 1;
    if (action === 'save') await promisify(request.session.save).call(request.session);
    if (action === 'stream') response.writeHead(200, { 'set-cookie': 'theme=dark' });
    if (action === 'remember') request.session.cookie.maxAge = 9_000_000;
    if (action === 'revoke') await promisify(sessionStore.destroy)(sessionID);
    if (action === 'clear') await promisify(sessionStore.clear!)();
    const seconds = Math.round(Number(request.session?.cookie.originalMaxAge) / 1000);
    response.end(JSON.stringify(action === 'lifetime' ? seconds : (data().count ?? 0)));
  });
  app.use(((error, _request, response, _next) => response.json(error.code)) as ErrorRequestHandler);
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export class Visitor {
  readonly jar: Map<string, string>;
  /** The `Set-Cookie` headers of the last response. */
  received: string[] = [];

  constructor(copyOf?: Visitor) {
    this.jar = new Map(copyOf?.jar);
  }

  async get(url: string, action = 'read'): Promise<unknown> {
    const cookie = [...this.jar].map((pair) => pair.join('=')).join('; ');
    const response = await fetch(`${url}/${action}`, { headers: { cookie } });
    this.received = response.headers.getSetCookie();
    for (const line of this.received) {
      const [, name = '', value] = /^(.*?)=([^;]*)/.exec(line)!;
      if (value) this.jar.set(name, value);
      else this.jar.delete(name);
    }
    return response.ok ? response.json() : String(response.status);
  }
}

/** The sum of a metric's samples, without reading those that need the cluster. */
export async function metric(store: Store, name: string, label?: string): Promise<number> {
  const { values } = await store.metricsRegistry.getSingleMetric(`quorate_${name}`)!.get();
  return values
    .filter(({ labels }) => label === undefined || Object.values(labels).includes(label))
    .reduce((sum, { value }) => sum + value, 0);
}
