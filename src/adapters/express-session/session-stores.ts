/** Sessions shared by all instances of a service. */

import { checkInteger, checkNumber, durationMsMax } from '../../base/check-number.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';
import { isThenable } from '../../machine/answer.ts';
import { NodeCrypto } from '../../platform/crypto/node-crypto.ts';
import { bytesMaxDefault, checkStaleMs } from '../../store/local/options.ts';
import type { Store } from '../../store/store.ts';
import { callOptionsOf, readOwnOptions } from '../options.ts';
import type { TtlMap } from '../ttl-map.ts';
import {
  type ExpressLibrary,
  type FastifyLibrary,
  wrapExpress,
  wrapFastify,
} from './frameworks.ts';
import { linkCopies } from './load-links.ts';
import { LocalSessions } from './local-sessions.ts';
import { type SessionContent, type Sessions, StoredSessions } from './stored-sessions.ts';

/** Options of {@link sessionStore}. */
export interface SessionStoreOptions {
  /** The key prefix. Default `sessions/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** The TTL of sessions whose cookie has no expiry. Default one day. */
  readonly ttlMs?: number;
}

/** The options that {@link localSessions} takes besides those of the library. */
export interface LocalSessionOptions extends SessionStoreOptions {
  /**
   * The longest that a change from outside the browser, such as a revocation, may stay unseen. Pages load
   * for this long in an outage. 0 sets stamps, but reads every session from the store.
   */
  readonly staleMs: number;
  /** The memory for this process's copy. Sessions beyond it are read from the store. Default 32 MiB. */
  readonly bytesMax?: number;
  /** How long each store call may take. Default 3,000, or the store's `timeoutMs` if that is less. */
  readonly timeoutMs?: number;
}

export type { SessionContent } from './stored-sessions.ts';

type Answer<Value> = (error: unknown, value?: Value) => void;

/** The methods that {@link sessionStore} adds to express-session's `Store` class. */
export interface SessionMethods {
  get(id: string, answer: Answer<SessionContent | null>): void;
  set(id: string, session: SessionContent, answer?: Answer<never>): void;
  touch(id: string, session: SessionContent, answer?: () => void): void;
  destroy(id: string, answer?: Answer<never>): void;
  all(answer: Answer<Record<string, SessionContent>>): void;
  length(answer: Answer<number>): void;
  clear(answer?: Answer<never>): void;
}

const dayMs = 86_400_000;
const sessionOptionNames = { prefix: 'text', timeoutMs: 'number', ttlMs: 'number' };
const prefixDefault = 'sessions/';
const localTimeoutMs = 3_000;

/**
 * Creates a store for express-session. Pass in the library, because stores must extend its class.
 *
 * @param store the backing store, which the caller must close
 *
 * @example
 * ```ts
 * import session from 'express-session';
 * import { sessionStore } from 'quorate/express-session';
 * import { memoryStore } from 'quorate/store';
 *
 * const sessions = session({
 *   store: sessionStore(session, memoryStore()),
 *   secret: 'keyboard cat',
 *   resave: false,
 *   saveUninitialized: false,
 * });
 * ```
 */
export function sessionStore<Base extends object>(
  library: { readonly Store: abstract new () => Base },
  store: Store,
  options?: SessionStoreOptions,
): Base;
/** Creates a store for `@fastify/session`, whose types declare `Store` as an instance. */
export function sessionStore<Base extends Readonly<Record<'get' | 'set' | 'destroy', unknown>>>(
  library: { readonly Store: Base },
  store: Store,
  options?: SessionStoreOptions,
): Base;
/** Both libraries export a `Store` class at run time. */
export function sessionStore(
  library: { readonly Store: object },
  store: Store,
  options: SessionStoreOptions = {},
): object {
  options = readOptions(options, sessionOptionNames);
  const { prefix = prefixDefault, ttlMs = dayMs } = options;
  return storeOf(
    library,
    new StoredSessions(store, { prefix, ttlMs, call: callOptionsOf(options) }),
  );
}

/**
 * Creates express-session's middleware, reading sessions from a copy in this process. A second cookie
 * ensures that a browser sees the changes of its earlier requests on every instance. Other changes show
 * within `staleMs`, normally within milliseconds. A save that relied on an outdated field fails with
 * `session-conflict`.
 *
 * @param store the backing store, which the caller must close
 * @throws QuorateError `invalid-config`
 *
 * @example
 * ```ts
 * import session from 'express-session';
 * import { localSessions } from 'quorate/express-session';
 * import { memoryStore } from 'quorate/store';
 *
 * const sessions = localSessions(session, memoryStore(), {
 *   secret: 'keyboard cat',
 *   resave: false,
 *   saveUninitialized: false,
 *   staleMs: 60_000,
 * });
 * ```
 */
export function localSessions<Options, Middleware>(
  library: ((options?: Options) => Middleware) & { readonly Store: object },
  store: Store,
  options: Omit<NoInfer<Options>, 'store'> & LocalSessionOptions,
): Middleware;
/** Creates a plugin to register in place of `@fastify/session`. */
export function localSessions<Instance, Options>(
  library: ((fastify: Instance, options: Options, done: () => void) => unknown) & {
    readonly Store: Readonly<Record<'get' | 'set' | 'destroy', unknown>>;
  },
  store: Store,
  options: Omit<NoInfer<Options>, 'store'> & LocalSessionOptions,
): (fastify: Instance, options: object, done: (error?: Error) => void) => void;
/** Fastify marks its plugins with a symbol. */
export function localSessions(
  library: { readonly Store: object },
  store: Store,
  given: LocalSessionOptions,
): unknown {
  if (typeof library !== 'function' || typeof Object(library).Store !== 'function')
    throw wrongValue(
      'library',
      library,
      'the default export of express-session or @fastify/session',
    );
  if (typeof store?.keyspace !== 'function') throw wrongValue('store', store, 'an open store');
  given = readOwnOptions(given, { ...sessionOptionNames, staleMs: 'number', bytesMax: 'number' });
  checkStaleMs(given.staleMs);
  const {
    prefix = prefixDefault,
    ttlMs = dayMs,
    timeoutMs = Math.min(localTimeoutMs, store.core.client.timeoutMs),
    bytesMax = bytesMaxDefault,
    staleMs,
    ...others
  } = given;
  if (Object(others).store !== undefined)
    throw wrongValue(
      'the option store',
      Object(others).store,
      'left out: localSessions() provides it',
    );
  checkNumber('ttlMs', ttlMs, { min: 1, max: durationMsMax });
  checkInteger('bytesMax', bytesMax, 1);
  const call = callOptionsOf({ timeoutMs });
  const sessions = new LocalSessions(store, { prefix, ttlMs, call, staleMs, bytesMax });
  const options = { ...others, store: storeOf(library, sessions) };
  const wrapping = { sessions, options, crypto: new NodeCrypto() };
  return Object.hasOwn(library, Symbol.for('plugin-meta'))
    ? wrapFastify(library as FastifyLibrary, wrapping)
    : wrapExpress(library as ExpressLibrary, wrapping);
}

interface LibraryStore {
  createSession?(request: { session?: SessionContent }, loaded: SessionContent): SessionContent;
  compareAndSet?(
    id: string,
    generation: string,
    session: SessionContent,
    answer: Answer<never>,
  ): void;
}

function storeOf(library: { readonly Store: object }, sessions: Sessions): object {
  const methods: SessionMethods = {
    get: (id, answer) =>
      answerSoonest(() => {
        const read = sessions.get(id);
        return isThenable(read) ? read.then((found) => found ?? null) : read;
      }, answer),
    set: (id, session, answer) => settle(sessions.set(id, session), answer),
    touch: (id, session, answer) => answerSoonest(() => sessions.touch(id, session), answer),
    destroy: (id, answer) => settle(sessions.destroy(id).then(nothing), answer),
    all: (answer) => settle(allOf(sessions.map), answer),
    length: (answer) => settle(countOf(sessions.map), answer),
    clear: (answer) => settle(sessions.clear(), answer),
  };
  // The library's base class provides all other methods.
  const base = new (library.Store as new () => LibraryStore)();
  const { createSession } = base;
  if (createSession !== undefined)
    base.createSession = (request, loaded) => {
      const session = createSession.call(base, request, loaded);
      sessions.adopt(loaded, session);
      return session;
    };
  else if (sessions instanceof StoredSessions) {
    const { get } = methods;
    methods.get = (id, answer = nothing) =>
      get(id, (error, found) => linkCopies(found, () => answer(error, found)));
  }
  // The one of `@fastify/session` would look for the session in this process's memory.
  base.compareAndSet = (id, generation, session, answer) =>
    settle(sessions.set(id, session, generation), answer);
  return Object.assign(base, methods);
}

async function allOf(sessions: TtlMap<SessionContent>): Promise<Record<string, SessionContent>> {
  const all: Record<string, SessionContent> = {};
  for await (const [id, session] of sessions.entries()) all[id] = session;
  return all;
}

/** It must read each record, because one outlasts its session's expiry. It keeps none of them. */
async function countOf(sessions: TtlMap<SessionContent>): Promise<number> {
  let count = 0;
  for await (const _ of sessions.entries()) count++;
  return count;
}

function nothing(): void {}

/** express-session splits a response in two unless its `touch` is answered synchronously. */
function answerSoonest<Value>(
  call: () => Value | Promise<Value>,
  answer: Answer<Value> = nothing,
): void {
  let result: Value | Promise<Value>;
  try {
    result = call();
  } catch (error) {
    result = Promise.reject(error);
  }
  if (isThenable(result)) settle(result, answer);
  else answer(null, result);
}

/** Passes the result to a callback. An error that the callback throws is not passed back to it. */
function settle<Value>(promise: Promise<Value>, answer: Answer<never> | Answer<Value> = nothing) {
  const tell = answer as Answer<Value>;
  promise.then(
    (value) => queueMicrotask(() => tell(null, value)),
    (error: unknown) => queueMicrotask(() => tell(error)),
  );
}
