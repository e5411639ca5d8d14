/** Wraps express-session and `@fastify/session`, to read a request's stamp and set its response's. */
import onHeaders from 'on-headers';
import type { Crypto } from '../../ports/crypto.ts';
import { untracked } from './field-use.ts';
import { addCookie, holdResponse, type Response } from './hold-response.ts';
import type { LocalSessions, Visit } from './local-sessions.ts';
import { cookieOf, type Stamper, stamperOf } from './stamp.ts';

type Next = (error?: unknown) => void;

interface Cookie {
  readonly expires?: Date | null;
  toJSON(): object;
}

interface Request {
  readonly headers: { readonly cookie?: unknown };
  session?: {
    readonly cookie?: Cookie;
    save?(done: Next): unknown;
    reload?(done: Next): unknown;
  } | null;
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
  addHook(
    name: 'onSend',
    hook: (request: Request, reply: unknown, payload: unknown, next: Next) => void,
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
  /** The stamp that the response sets, and its header. */
  sent?: { readonly stamp: string; readonly header: string };
}

/** One request with its response. */
interface Exchange {
  readonly request: Request;
  readonly response: Response;
  readonly visit: StampedVisit;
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
    const exchange = { request, response, visit };
    const ended = holdResponse(response, {
      beforeFirstByte(isEnding) {
        if (!isEnding) storeEarly(stamping, exchange, options.unset === 'destroy');
        // The session may have changed since an explicit `writeHead()`.
        const header = response.headersSent ? stampHeader(stamping, exchange) : undefined;
        if (header !== undefined) addCookie(response, header);
        return sessions.writing(request.sessionID, request.session);
      },
      cookieOnFailure: () => visit.sent?.header,
    });
    during(sessions, visit, () =>
      middleware(request, response, (error) => {
        // The library also calls this to report a failed save.
        if (visit.cookie !== undefined) return next(error);
        entered(sessions, visit, request);
        const end = untracking(response, response.end, request);
        response.end = (...args: unknown[]) => {
          const result = end(...args);
          ended();
          return result;
        };
        response.writeHead = untracking(response, response.writeHead, request);
        untrackSaves(request);
        next(error);
      }),
    );
  };
}

/** express-session hashes the whole session in some methods, which is no read by the application. */
function untracking(
  owner: object,
  method: (...args: never[]) => unknown,
  of: Pick<Request, 'session'>,
) {
  return (...args: unknown[]) => untracked(of.session, () => Reflect.apply(method, owner, args));
}

/** The library gives each loaded object its own `save` and `reload`, also the one that a reload makes. */
function untrackSaves(request: Request): void {
  const { session } = request;
  if (!session || !Object.hasOwn(session, 'reload')) return;
  session.save = untracking(session, session.save!, { session });
  const reload = session.reload!;
  session.reload = (done) =>
    reload.call(session, (...results) => {
      if (request.session !== session) untrackSaves(request);
      done(...results);
    });
}

/** The library stores a session when the response ends, but a browser may have all of a stream before then. */
function storeEarly(stamping: Stamping, exchange: Exchange, destroysUnset: boolean): void {
  const { sessions } = stamping;
  const { request, response, visit } = exchange;
  if (visit.cookie === undefined) return;
  // The library decides with the headers whether a new session is kept.
  if (!response.headersSent) response.writeHead(response.statusCode);
  const { session, sessionID: id } = request;
  const report = (error: unknown): void => sessions.reportEarlyFailure(error);
  if (session) {
    const needsSave = sessions.isChanged(session) ?? setsSessionCookie(stamping, response);
    if (needsSave) session.save?.((error) => error && report(error));
  } else if (destroysUnset && id && !sessions.writing(id, undefined))
    sessions.destroy(id).catch(report);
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
    // The library's own hook comes next.
    fastify.addHook('onSend', (request, _reply, _payload, next) =>
      untracked(request.session, next),
    );
    library(fastify, options, (error) => {
      if (error) return done(error);
      stamper = stamperOf(crypto, Object(options.secret).sign?.('stamp') ?? options.secret);
      fastify.addHook('onRequest', (request, _reply, next) => {
        adopted(sessions, visits.get(request)!, request);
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
      adopted(sessions, visit, request);
      next(error);
    }),
  );
}

/** Fastify has made its object from what was read. */
function adopted(sessions: LocalSessions, visit: Visit, request: Request): void {
  entered(sessions, visit, request);
  followReloads(sessions, visit.stamper, request);
  if (request.session && visit.loaded) sessions.adopt(visit.loaded, request.session);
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
  stamping: Stamping,
  stamper: Stamper,
  request: Request,
  response: Response,
): StampedVisit {
  const visit = { stamp: cookieOf(request.headers.cookie, `${stamping.name}.stamp`), stamper };
  onHeaders(response, () => {
    const header = stampHeader(stamping, { request, response, visit });
    if (header !== undefined) response.setHeader('Set-Cookie', [...cookiesOf(response), header]);
  });
  return visit;
}

function entered(sessions: LocalSessions, visit: StampedVisit, { session }: Request): void {
  sessions.entering = undefined;
  visit.cookie = cookieIn(session);
}

/** The `Set-Cookie` header for the session's stamp, unless the browser has it or is already sent it. */
function stampHeader(stamping: Stamping, exchange: Exchange): string | undefined {
  const { request, response, visit } = exchange;
  // The path has no session, or the read failed.
  if (visit.cookie === undefined) return undefined;
  const stamp = stamping.sessions.stampFor(visit, request.session);
  if (stamp === undefined || stamp === visit.sent?.stamp) return undefined;
  // The library withholds a secure cookie from a plain connection.
  if (stamp !== '' && !visit.loaded && !setsSessionCookie(stamping, response)) return undefined;
  const attributes =
    stamp === ''
      ? { ...visit.cookie.toJSON(), expires: new Date(0) }
      : (cookieIn(request.session)?.toJSON?.() ?? visit.cookie.toJSON());
  visit.sent = { stamp, header: stamping.serialize(`${stamping.name}.stamp`, stamp, attributes) };
  return visit.sent.header;
}

function cookieIn(session: Request['session']): Cookie | undefined {
  return untracked(session, () => session?.cookie);
}

function cookiesOf(response: Response): string[] {
  return [response.getHeader('set-cookie') ?? []].flat().map(String);
}

function setsSessionCookie({ name }: Stamping, response: Response): boolean {
  return cookiesOf(response).some((each) => each.startsWith(`${name}=`));
}
