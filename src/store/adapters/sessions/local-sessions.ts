/**
 * Sessions that are read from the local copy if it matches the browser's stamp, and otherwise from the
 * store. A loaded session is saved only while it exists, so a stale read cannot revive it.
 */
import { ChurnMap } from '../../../base/churn-map.ts';
import { hasCode } from '../../runtime/failures.ts';
import type { RetryingClient } from '../../runtime/retrying-client.ts';
import type { Store } from '../../store.ts';
import { type Found, type Seen, TtlMap } from '../ttl-map.ts';
import { Mirror, type MirrorSettings } from './mirror.ts';
import { replaceSession } from './replace.ts';
import { contentsOf, type Stamper } from './stamp.ts';
import {
  lifetimeMs,
  type SessionContent,
  type SessionSettings,
  type Sessions,
  withCookieOf,
} from './stored-sessions.ts';

/** One request. */
export interface Visit {
  /** The stamp that the browser sent. */
  readonly stamp: string | undefined;
  readonly stamper: Stamper;
  loaded?: SessionContent | undefined;
  /** What the stamp has been found to stand for. */
  matched?: { readonly id: string; readonly contents: string };
}

/** What a session object was read as, or last saved as. */
interface Basis {
  readonly id: string;
  readonly contents: string;
  /** The mirror's count of writes at that time. */
  readonly writes: number;
  /** Undefined until a save has succeeded. */
  seen: Seen | undefined;
  wasStored: boolean;
  hasFailed?: true;
  saving?: Promise<unknown> | undefined;
}

/** Further extensions are left to later requests, which bounds them in an outage. */
const extensionsMax = 1_000;

export class LocalSessions implements Sessions {
  readonly map: TtlMap<SessionContent>;
  /** The libraries pass no request to `get`, but call it synchronously. Other reads are exact. */
  entering: Visit | undefined;
  readonly #client: RetryingClient;
  readonly #ttlMs: number;
  readonly #mirror: Mirror;
  readonly #bases = new WeakMap<SessionContent, Basis>();
  readonly #destroying = new ChurnMap<string | undefined, Promise<void>>();
  readonly #extending = new Set<string>();
  readonly #extended = new WeakSet<Seen>();

  constructor(store: Store, settings: SessionSettings & MirrorSettings) {
    this.map = new TtlMap(store, settings.prefix, settings.call);
    this.#client = store.core.client;
    this.#ttlMs = settings.ttlMs;
    this.#mirror = new Mirror(store.core, settings);
  }

  get(id: string): SessionContent | Promise<SessionContent | undefined> {
    const visit = this.entering;
    this.entering = undefined;
    const { writes } = this.#mirror;
    const loaded = ({ value, seen }: Found<SessionContent>): SessionContent => {
      const contents = visit?.matched?.contents ?? contentsOf(value);
      this.#bases.set(value, { id, contents, writes, seen, wasStored: true });
      if (visit) visit.loaded = value;
      return value;
    };
    const local = visit && this.#readLocally(id, visit);
    if (visit) this.#mirror[local ? 'hits' : 'misses']++;
    if (local) return loaded(local);
    return this.map.read(id).then((found) => (found?.value ? loaded(found) : undefined));
  }

  adopt(loaded: SessionContent, session: SessionContent): void {
    const basis = this.#bases.get(loaded);
    if (basis !== undefined && !this.#bases.has(session)) this.#bases.set(session, basis);
  }

  async set(id: string, session: SessionContent, generation?: string): Promise<void> {
    const contents = contentsOf(session);
    const before = this.#basisOf(id, session);
    // With `resave`, and by default in Fastify, every request saves.
    if (before?.seen && before.contents === contents) return this.touch(id, session, contents);
    const ttlMs = lifetimeMs(session, this.#ttlMs);
    return this.#save(id, session, contents, async (basis) => {
      basis.seen = await (basis.wasStored || generation !== undefined
        ? replaceSession(this.map, { id, session, ttlMs, generation, known: before?.seen })
        : this.map.write(id, session, ttlMs));
      basis.wasStored = true;
      return basis.seen?.revision;
    });
  }

  touch(
    id: string,
    session: SessionContent,
    contents = contentsOf(session),
  ): Promise<void> | undefined {
    if (this.#extendIfUnchanged(id, session, contents)) return undefined;
    const ttlMs = lifetimeMs(session, this.#ttlMs);
    const before = this.#basisOf(id, session);
    // The response to a failed save must not wait for the store a second time.
    if (before?.contents === contents && before.hasFailed) return undefined;
    const how = { seen: before?.seen, isForced: before && before.contents !== contents };
    return this.#save(id, session, contents, () =>
      this.map.touch(id, ttlMs, withCookieOf(session), how),
    );
  }

  destroy(id: string): Promise<void> {
    const destroyed = this.#mirror.bypass(id, this.map.delete(id)).finally(() => {
      if (this.#destroying.get(id) === destroyed) this.#destroying.take(id);
    });
    this.#destroying.set(id, destroyed);
    return destroyed;
  }

  clear(): Promise<void> {
    return this.#mirror.bypass(undefined, this.map.clear());
  }

  /** The destruction or save that a request has in flight. */
  writing(
    id: string | undefined,
    session: SessionContent | null | undefined,
  ): Promise<unknown> | undefined {
    return this.#destroying.get(id) ?? (session ? this.#bases.get(session)?.saving : undefined);
  }

  /**
   * The stamp for a response's headers: empty to clear it, or undefined to leave it. An unchanged one is
   * not repeated, because a slow response would replace the stamp of a later change.
   */
  stampFor(visit: Visit, session: SessionContent | null | undefined): string | undefined {
    const basis = session ? this.#bases.get(session) : undefined;
    if (!session || !basis || this.#mirror.lastWrite(basis.id) > basis.writes)
      return visit.stamp === undefined && visit.loaded === undefined ? undefined : '';
    const { id, seen } = basis;
    let contents: string;
    try {
      contents = contentsOf(session);
    } catch {
      // The save reports that the session is not JSON, and its error page needs headers too.
      return '';
    }
    const isMatched = visit.matched?.id === id && visit.matched.contents === contents;
    const stamp = isMatched ? visit.stamp : visit.stamper(id, contents);
    // The stamp's expiry follows that of the stored session.
    const isExtended = seen && this.map.needsTouch(seen, lifetimeMs(session, this.#ttlMs));
    return stamp !== visit.stamp || isExtended ? stamp : undefined;
  }

  #readLocally(id: string, visit: Visit): Found<SessionContent> | undefined {
    const copy = visit.stamp ? this.#mirror.get(id) : undefined;
    const found = copy && this.map.parse(id, copy.text, copy.revision);
    if (!copy || !found?.value) return undefined;
    const contents = contentsOf(found.value);
    // Saves an HMAC per request. The stamp differs again only with another secret.
    if (copy.stamp !== visit.stamp) copy.stamp = visit.stamper(id, contents);
    if (copy.stamp !== visit.stamp) return undefined;
    visit.matched = { id, contents };
    return found;
  }

  #basisOf(id: string, session: SessionContent): Basis | undefined {
    const basis = this.#bases.get(session);
    return basis?.id === id ? basis : undefined;
  }

  #save(
    id: string,
    session: SessionContent,
    contents: string,
    write: (basis: Basis) => Promise<unknown>,
  ) {
    const before = this.#basisOf(id, session);
    const wasStored = before?.wasStored === true;
    const basis: Basis = {
      id,
      contents,
      wasStored,
      seen: undefined,
      writes: this.#mirror.writes + 1,
    };
    this.#bases.set(session, basis);
    // A save can take several attempts, and the next one of the same request must not overtake it.
    const start = () => write(basis);
    basis.saving = before?.saving?.then(start, start) ?? start();
    basis.saving.catch(() => (basis.hasFailed = true));
    return this.#mirror.bypass(id, basis.saving).finally(() => (basis.saving = undefined));
  }

  /** No response waits for an extension, and the copy stays in use, so pages load in an outage. */
  #extendIfUnchanged(id: string, session: SessionContent, contents: string): boolean {
    const basis = this.#basisOf(id, session);
    const ttlMs = lifetimeMs(session, this.#ttlMs);
    if (basis?.seen === undefined || basis.contents !== contents || !(ttlMs > 0)) return false;
    const extending = this.#extending;
    const { seen } = basis;
    const need = this.map.needsTouch(seen, ttlMs);
    if (need !== 'extend') return need === undefined;
    if (extending.has(id) || extending.size >= extensionsMax) return true;
    extending.add(id);
    // An object that outlives its request, as for a WebSocket, has an old revision after one extension.
    const isReused = this.#extended.has(seen);
    this.#extended.add(seen);
    this.map
      .touch(id, ttlMs, withCookieOf(session), isReused ? {} : { seen })
      .catch((error: unknown) =>
        this.#client.report({ action: 'extend a session' }, error, hasCode(error, 'closing')),
      )
      .finally(() => extending.delete(id));
    return true;
  }
}
