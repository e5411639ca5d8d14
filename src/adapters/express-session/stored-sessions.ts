/** The sessions in the store, read and written exactly. */

import { durationMsMax } from '../../base/check-number.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import type { Store } from '../../store/store.ts';
import { jsonText } from '../../store/values/formats.ts';
import { assignedPaths, type Objects, objectsOf, type Versions, withChanges } from './changes.ts';
import { takeLoaded } from './load-links.ts';
import { type Draft, replaceSession } from './replace.ts';
import { type Found, type Seen, SessionMap } from './session-map.ts';
import { cookieSettingsOf } from './stamp.ts';

/** The session fields that the store reads. */
export interface SessionContent {
  readonly cookie?: { readonly expires?: Date | string | null | undefined };
}

/** What a library's store is built on. A result that needs no call to the store is not a promise. */
export interface Sessions {
  readonly map: SessionMap<SessionContent>;
  get(id: string): SessionContent | Promise<SessionContent | undefined>;
  /** The library has made its own object from the result of `get`. */
  adopt(loaded: SessionContent, session: SessionContent): void;
  /** @param generation makes the save conditional, see `replaceSession` */
  set(id: string, session: SessionContent, generation?: string): Promise<void>;
  touch(id: string, session: SessionContent): Promise<void> | undefined;
  destroy(id: string): Promise<unknown>;
  clear(): Promise<void>;
}

export interface SessionSettings {
  readonly prefix: string;
  readonly ttlMs: number;
  readonly call: CallOptions;
}

/**
 * How long the library wants a session kept. Without a valid date, as after `expires = false`, that is `ttlMs`.
 *
 * @param seen what the session was read as. If its expiry has passed since, it is renewed: the library does
 *   so only when the response ends, which is too late for an explicit `save()`.
 */
export function lifetimeMs({ cookie }: SessionContent, ttlMs: number, seen?: Seen): number {
  const expiresMs = expiresMsOf(cookie);
  if (Number.isNaN(expiresMs)) return ttlMs;
  const leftMs = Math.min(expiresMs - Date.now(), durationMsMax);
  if (leftMs > 0 || seen === undefined) return leftMs;
  const loaded = JSON.parse(seen.text).value?.cookie;
  const hasPassed = expiresMsOf(loaded) === expiresMs && loaded.originalMaxAge > 0;
  return hasPassed ? loaded.originalMaxAge : leftMs;
}

function expiresMsOf(cookie: SessionContent['cookie']): number {
  return cookie?.expires ? new Date(cookie.expires).getTime() : Number.NaN;
}

/** A touch changes only the cookie, whose expiry the library has reset. */
export const withCookieOf =
  ({ cookie }: SessionContent) =>
  (before: SessionContent): SessionContent =>
    cookie === undefined ? before : { ...before, cookie };

/** Whether only another request has changed the cookie's settings, which a save must then keep. */
export function hasOthersCookie({ base, own, stored }: Versions): boolean {
  const settings = cookieSettingsOf(base);
  return cookieSettingsOf(own) === settings && cookieSettingsOf(stored) !== settings;
}

/** What the changes of an object are measured from. */
interface Base extends Seen {
  /** What its latest failed saves may have stored. */
  readonly doubtful?: readonly SessionContent[];
  readonly objects: Objects;
}

/** A session at the start of its save. The application may change its object while that waits. */
interface Own extends Draft<SessionContent> {
  readonly objects: Objects;
}

const doubtfulMax = 8;

export class StoredSessions implements Sessions {
  readonly map: SessionMap<SessionContent>;
  readonly #ttlMs: number;
  /** What each request last read or wrote, so that its touch needs no read. */
  readonly #seen = new WeakMap<SessionContent, Seen | undefined>();
  /** The record that each object was loaded from or saved as. */
  readonly #bases = new WeakMap<SessionContent, Base>();
  /** Each object's save in flight. The next one starts from its result. */
  readonly #saving = new WeakMap<SessionContent, Promise<void>>();

  constructor(store: Store, { prefix, ttlMs, call }: SessionSettings) {
    this.map = new SessionMap(store, prefix, call);
    this.#ttlMs = ttlMs;
  }

  async get(id: string): Promise<SessionContent | undefined> {
    const found = await this.map.read(id);
    if (found !== undefined)
      this.#remember(found.value, found.seen, objectsOf(Object(found.value)));
    return found?.value;
  }

  adopt(loaded: SessionContent, session: SessionContent): void {
    const base = this.#bases.get(loaded);
    if (base !== undefined) this.#remember(session, base, base.objects);
  }

  async set(id: string, session: SessionContent, generation?: string): Promise<void> {
    const loaded = takeLoaded(session);
    if (loaded !== undefined && !this.#bases.has(session)) this.adopt(loaded, session);
    const ttlMs = lifetimeMs(session, this.#ttlMs, this.#seen.get(session));
    this.#seen.delete(session);
    const { value } = JSON.parse(jsonText({ value: session }));
    const own = { session: value, ttlMs, objects: objectsOf(Object(session)) };
    const start = () => this.#save(id, session, own, generation);
    const saving = this.#saving.get(session)?.then(start, start) ?? start();
    this.#saving.set(session, saving);
    try {
      await saving;
    } catch (error) {
      const base = this.#bases.get(session);
      if (base?.key === id) {
        const doubtful = [...(base.doubtful ?? []), own.session].slice(-doubtfulMax);
        this.#bases.set(session, { ...base, doubtful });
      }
      throw error;
    } finally {
      if (this.#saving.get(session) === saving) this.#saving.delete(session);
    }
  }

  async #save(
    id: string,
    session: SessionContent,
    own: Own,
    generation: string | undefined,
  ): Promise<void> {
    const known = this.#bases.get(session);
    const base = known?.key === id ? known : undefined;
    if (generation === undefined) {
      const written = await this.map.write(id, own.session, own.ttlMs, {
        replaces: base?.revision,
      });
      if (written !== undefined) return this.#remember(session, written, own.objects);
      if (base === undefined || own.ttlMs <= 0) return;
    }
    const written = await replaceSession(this.map, {
      id,
      generation,
      draftFor: (stored) => (base === undefined ? own : this.#changed(stored, base, own)),
    });
    // The old revision stays, because the object lacks what other requests have saved.
    const next = base ?? written;
    if (next === undefined) return;
    const text = jsonText({ value: own.session });
    this.#bases.set(session, { ...next, text, doubtful: [], objects: own.objects });
  }

  #changed(
    stored: Found<SessionContent>,
    { text, doubtful = [], objects: before }: Base,
    { session: own, ttlMs, objects }: Own,
  ): Draft<SessionContent> {
    const versions = {
      base: JSON.parse(text).value,
      own: { ...own },
      stored: { ...stored.value },
      assigned: assignedPaths(before, objects),
    };
    let session = withChanges(versions);
    // Taking back a change whose save has failed is a change too.
    for (const base of doubtful)
      session = withChanges({ ...versions, base: { ...base }, stored: session });
    return ttlMs > 0 && hasOthersCookie(versions)
      ? { session, ttlMs: lifetimeMs(stored.value, this.#ttlMs, stored.seen) }
      : { session: withCookieOf(own)(session), ttlMs };
  }

  touch(id: string, session: SessionContent): Promise<void> {
    const seen = this.#seen.get(session);
    // A caller that keeps the object, as for a WebSocket, reads again for its next touch.
    this.#seen.delete(session);
    return this.map.touch(id, lifetimeMs(session, this.#ttlMs), withCookieOf(session), { seen });
  }

  destroy(id: string): Promise<unknown> {
    return this.map.discard(id);
  }

  clear(): Promise<void> {
    return this.map.clear();
  }

  #remember(session: SessionContent, seen: Seen, objects: Objects): void {
    if (typeof session !== 'object' || session === null) return;
    this.#bases.set(session, { ...seen, objects });
    this.#seen.set(session, seen);
  }
}
