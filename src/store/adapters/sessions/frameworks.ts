/** Wraps express-session and `@fastify/session`, to read a request's stamp and set its response's. */
import onHeaders from 'on-headers';
import type { Crypto } from '../../../ports/crypto.ts';
import { holdResponse, type Response } from './hold-response.ts';
import type { LocalSessions, Visit } from './local-sessions.ts';
import { cookieOf, type Stamper, stamperOf } from './stamp.ts';

type Next = (error?: unknown) => void;

interface Cookie {
  readonly expires?: Date | null;
  toJSON(): object;
}

interface Request {
  readonly headers: { readonly cookie?: unknown };
  readonly session?: { readonly cookie?: Cookie } | null;
  readonly sessionID?: string;
  /** Set by cookie-parser. */
  readonly secret?: unknown;
}

export interface Wrapping {
  readonly sessions: LocalSessions;
  readonly crypto: Crypto;
  /** The library's options, with its store. */
  readonly options: Readonly<Record<string, unknown>>;
}

export interface ExpressLibrary {
  (options: object): (request: Request, response: Response, next: Next) => void;
  readonly Cookie: new (attributes: object) => { serialize(name: string, value: string): string };
}

interface Fastify {
  addHook(
    name: 'onRequest',
    hook: (request: Request, reply: { raw: Response }, next: Next) => void,
  ): void;
  decryptSession(id: string, request: Request, ...rest: unknown[]): void;
  serializeCookie(name: string, value: string, attributes: object): string;
}

export type FastifyLibrary = (fastify: Fastify, options: object, next: Next) => void;

interface Stamping {
  readonly sessions: LocalSessions;
  /** The name of the session's cookie. */
  readonly name: string;
  readonly serialize: Fastify['serializeCookie'];
}

interface StampedVisit extends Visit {
  /** The session's cookie at the start, whose attributes clear the stamp once the session is gone. */
  cookie?: Cookie | undefined;
}

export function wrapExpress(library: ExpressLibrary, { sessions, crypto, options }: Wrapping) {
  const middleware = library(options);
  const stamping: Stamping = {
    sessions,
    name: String(options.name || options.key || 'connect.sid'),
    serialize: (name, value, attributes) => new library.Cookie(attributes).serialize(name, value),
  };
  const configured = options.secret ? stamperOf(crypto, options.secret) : undefined;
  return function session(request: Request, response: Response, next: Next): void {
    if (request.session || !(configured || request.secret))
      return middleware(request, response, next);
    const stamper = configured ?? stamperOf(crypto, request.secret);
    const visit = enter(stamping, stamper, request, response);
    holdResponse(response, () => sessions.writing(request.sessionID, request.session));
    during(sessions, visit, () =>
      middleware(request, response, (error) => {
        entered(sessions, visit, request);
        next(error);
      }),
    );
  };
}

export function wrapFastify(library: FastifyLibrary, { sessions, crypto, options }: Wrapping) {
  const plugin: FastifyLibrary = (fastify, _, done) => {
    const stamping: Stamping = {
      sessions,
      name: String(options.cookieName || 'sessionId'),
      serialize: (...args) => fastify.serializeCookie(...args),
    };
    const visits = new WeakMap<Request, StampedVisit>();
    let stamper: Stamper;
    fastify.addHook('onRequest', (request, reply, next) => {
      const visit = enter(stamping, stamper, request, reply.raw);
      visits.set(request, visit);
      during(sessions, visit, next);
    });
    library(fastify, options, (error) => {
      if (error) return done(error);
      stamper = stamperOf(crypto, Object(options.secret).sign?.('stamp') ?? options.secret);
      fastify.addHook('onRequest', (request, _reply, next) => {
        entered(sessions, visits.get(request)!, request);
        followReloads(sessions, stamper, request);
        next();
      });
      const { decryptSession } = fastify;
      fastify.decryptSession = (id, request, ...rest) => {
        const next = rest.pop() as Next;
        reread(sessions, { stamp: undefined, stamper }, request, next, (read) =>
          decryptSession(id, request, ...rest, read),
        );
      };
      done();
    });
  };
  // These give it the library's name, scope and dependencies.
  for (const symbol of Object.getOwnPropertySymbols(library))
    Reflect.set(plugin, symbol, Reflect.get(library, symbol));
  return plugin;
}

/** Fastify makes a new object for each read. Unless that is known as stored, its save could revive the session. */
function reread(
  sessions: LocalSessions,
  visit: Visit,
  request: Request,
  next: Next,
  read: (done: Next) => void,
): void {
  during(sessions, visit, () =>
    read((error) => {
      entered(sessions, visit, request);
      followReloads(sessions, visit.stamper, request);
      next(error);
    }),
  );
}

function during(sessions: LocalSessions, visit: Visit, read: () => void): void {
  sessions.entering = visit;
  try {
    read();
  } finally {
    sessions.entering = undefined;
  }
}

function followReloads(sessions: LocalSessions, stamper: Stamper, request: Request): void {
  const { session } = request;
  if (!session?.cookie) return;
  const { reload } = Object.getPrototypeOf(session);
  const value = (next?: Next): unknown => {
    if (!next)
      return new Promise<void>((resolve, reject) =>
        value((error) => (error ? reject(error) : resolve())),
      );
    // If the session is gone, Fastify keeps its id, which must stay revoked.
    const visit = { stamp: undefined, stamper, loaded: session };
    return reread(sessions, visit, request, next, (done) => reload.call(session, done));
  };
  Object.defineProperty(session, 'reload', { value, configurable: true, writable: true });
}

function enter(
  { sessions, name, serialize }: Stamping,
  stamper: Stamper,
  request: Request,
  response: Response,
): StampedVisit {
  const stampName = `${name}.stamp`;
  const visit: StampedVisit = { stamp: cookieOf(request.headers.cookie, stampName), stamper };
  onHeaders(response, () => {
    // The path has no session, or the read failed.
    if (visit.cookie === undefined) return;
    const stamp = sessions.stampFor(visit, request.session);
    if (stamp === undefined) return;
    const cookies = [response.getHeader('set-cookie') ?? []].flat().map(String);
    // The library withholds a secure cookie from a plain connection.
    if (stamp !== '' && !visit.loaded && !cookies.some((each) => each.startsWith(`${name}=`)))
      return;
    const attributes =
      stamp === ''
        ? { ...visit.cookie.toJSON(), expires: new Date(0) }
        : (request.session?.cookie?.toJSON?.() ?? visit.cookie.toJSON());
    response.setHeader('Set-Cookie', [...cookies, serialize(stampName, stamp, attributes)]);
  });
  return visit;
}

function entered(sessions: LocalSessions, visit: StampedVisit, { session }: Request): void {
  sessions.entering = undefined;
  visit.cookie = session?.cookie;
  if (session && visit.loaded) sessions.adopt(visit.loaded, session);
}
