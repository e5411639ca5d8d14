/** `quorate/express-session`: sessions shared by all instances of a service. */
import { checkOptions } from './base/known-options.ts';
import { callOptionsOf } from './store/adapters/options.ts';
import { TtlMap } from './store/adapters/ttl-map.ts';
import type { Store } from './store/store.ts';

/** Options of {@link sessionStore}. */
export interface SessionStoreOptions {
  /** The key prefix. Default `sessions/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** The TTL of sessions whose cookie has no expiry. Default one day. */
  readonly ttlMs?: number;
}

/** The session fields that the store reads. */
export interface SessionContent {
  readonly cookie?: { readonly expires?: Date | string | null | undefined };
}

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
  checkOptions(options, { prefix: true, timeoutMs: true, ttlMs: true }, store?.core?.isStrict);
  const { prefix = 'sessions/', ttlMs = dayMs } = options;
  const sessions = new TtlMap<SessionContent>(store, prefix, callOptionsOf(options));
  const timeOf = ({ cookie }: SessionContent): number => {
    const expires = cookie?.expires ?? undefined;
    return expires === undefined ? ttlMs : new Date(expires).getTime() - Date.now();
  };
  const methods: SessionMethods = {
    get: (id, answer) =>
      settle(
        sessions.get(id).then((found) => found ?? null),
        answer,
      ),
    set: (id, session, answer) => settle(sessions.put(id, session, timeOf(session)), answer),
    // Only the cookie has changed: the library has reset its expiry.
    touch: (id, session, answer) => {
      const { cookie } = session;
      const touched = sessions.touch(id, timeOf(session), (before) =>
        cookie === undefined ? before : { ...before, cookie },
      );
      settle(touched, answer);
    },
    destroy: (id, answer) => settle(sessions.delete(id).then(nothing), answer),
    all: (answer) => settle(allOf(sessions), answer),
    length: (answer) =>
      settle(
        allOf(sessions).then((all) => Object.keys(all).length),
        answer,
      ),
    clear: (answer) => settle(sessions.clear(), answer),
  };
  // The library's base class provides all other methods.
  return Object.assign(new (library.Store as new () => object)(), methods);
}

async function allOf(sessions: TtlMap<SessionContent>): Promise<Record<string, SessionContent>> {
  const all: Record<string, SessionContent> = {};
  for await (const [id, session] of sessions.entries()) all[id] = session;
  return all;
}

function nothing(): void {}

/** Passes the result to a callback. An error that the callback throws is not passed back to it. */
function settle<Value>(promise: Promise<Value>, answer: Answer<never> | Answer<Value> = nothing) {
  const tell = answer as Answer<Value>;
  promise.then(
    (value) => queueMicrotask(() => tell(null, value)),
    (error: unknown) => queueMicrotask(() => tell(error)),
  );
}
