/**
 * Sessions that are read from the local copy if it matches the browser's stamp, and otherwise from the
 * store. `OpenSession` keeps a save from undoing what a stale read has missed.
 */
import { ChurnMap } from '../../base/churn-map.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Store } from '../../store/store.ts';
import { newAttachments } from './attached.ts';
import { BusySessions } from './busy-sessions.ts';
import { Extensions } from './extensions.ts';
import { type Copy, Mirror, type MirrorSettings } from './mirror.ts';
import { type Loaded, OpenSession, type SessionHost } from './open-session.ts';
import { Overlaps } from './overlaps.ts';
import { type Found, SessionMap } from './session-map.ts';
import { contentsOf, type Stamper } from './stamp.ts';
import type { SessionContent, SessionSettings, Sessions } from './stored-sessions.ts';

/** One request. */
export interface Visit {
  /** The stamp that the browser sent. */
  readonly stamp: string | undefined;
  readonly stamper: Stamper;
  loaded?: SessionContent | undefined;
  /** What it loaded, until the response has shown whether it changed that. */
  uncounted?: { readonly id: string; readonly contents: string } | undefined;
  /** What the stamp has been found to stand for. */
  matched?: { readonly id: string; readonly contents: string };
}

export class LocalSessions implements Sessions {
  readonly map: SessionMap<SessionContent>;
  /** The libraries pass no request to `get`, but call it synchronously. Other reads are exact. */
  entering: Visit | undefined;
  readonly #logger: Logger;
  readonly #host: SessionHost;
  readonly #mirror: Mirror;
  readonly #busy: BusySessions;
  readonly #extensions: Extensions;
  /** By the result of `get`, and by the library's object. */
  readonly #open = newAttachments<OpenSession>();
  readonly #destroying = new ChurnMap<string | undefined, Promise<void>>();

  constructor(store: Store, settings: SessionSettings & MirrorSettings) {
    const { client, logger } = store.core;
    const map = new SessionMap<SessionContent>(store, settings.prefix, settings.call);
    this.map = map;
    this.#logger = logger;
    this.#mirror = new Mirror(store.core, settings);
    this.#busy = new BusySessions(store.core.clock, this.#mirror.feed);
    this.#host = {
      map,
      busy: this.#busy,
      overlaps: new Overlaps(store.core, map, settings.call),
      ttlMs: settings.ttlMs,
    };
    this.#extensions = new Extensions(client, map);
  }

  get(id: string): SessionContent | Promise<SessionContent | undefined> {
    const visit = this.entering;
    this.entering = undefined;
    if (visit === undefined) return this.#readExactly(id, undefined);
    const copy = visit.stamp ? this.#mirror.get(id) : undefined;
    if (copy && this.#busy.prefersStore(copy)) return this.#readBusy(id, visit);
    const local = copy && this.#readLocally(id, visit, copy);
    this.#mirror[local ? 'hits' : 'misses']++;
    return local ?? this.#readExactly(id, visit);
  }

  adopt(loaded: SessionContent, session: SessionContent): void {
    const open = this.#open.get(loaded);
    if (open === undefined || this.#open.get(session) !== undefined) return;
    open.track(session);
    this.#open.set(session, open);
  }

  async set(id: string, session: SessionContent, generation?: string): Promise<void> {
    const open = this.#openAs(id, session);
    const contents = open.presentContents();
    // With `resave`, and by default in Fastify, every request saves.
    if (open.seen && open.contents === contents) return this.#touch(open, contents);
    return this.#bypassCopy(open, open.save(contents, generation));
  }

  touch(id: string, session: SessionContent): Promise<void> | undefined {
    const open = this.#openAs(id, session);
    return this.#touch(open, open.presentContents());
  }

  destroy(id: string): Promise<void> {
    const destroyed = this.#mirror.bypass(id, this.map.discard(id)).finally(() => {
      if (this.#destroying.get(id) === destroyed) this.#destroying.take(id);
    });
    this.#destroying.set(id, destroyed);
    return destroyed;
  }

  clear(): Promise<void> {
    return this.#mirror.bypass(undefined, this.map.clear());
  }

  /** The destruction or save that a request has in flight. It rejects if the response must fail. */
  writing(
    id: string | undefined,
    session: SessionContent | null | undefined,
  ): Promise<unknown> | undefined {
    const destroying = this.#destroying.get(id);
    const open = session ? this.#open.get(session) : undefined;
    if (destroying !== undefined || open?.writing === undefined) return destroying;
    if (!open.isBlank) return open.writing;
    // A logout that regenerates the session must get its response from a full store too.
    return open.writing.catch((err: unknown) =>
      this.#logger.warn({ err }, 'could not store a new, empty session; the response goes on'),
    );
  }

  /** Whether a session has changed since its read or last write. Undefined if it has had neither. */
  isChanged(session: SessionContent): boolean | undefined {
    const open = this.#open.get(session);
    return open && open.contents !== contentsIfJson(open);
  }

  /** For a write that the library did not start, and so does not report. */
  reportEarlyFailure(err: unknown): void {
    this.#logger.warn({ err }, 'a response failed, because its session could not be stored');
  }

  /**
   * The stamp for a response's headers: empty to clear it, or undefined to leave it. An unchanged one is
   * not repeated, because a slow response would replace the stamp of a later change.
   */
  stampFor(visit: Visit, session: SessionContent | null | undefined): string | undefined {
    const open = session ? this.#open.get(session) : undefined;
    const contents = open && contentsIfJson(open);
    this.#count(visit, contents);
    if (open === undefined || this.#mirror.lastWrite(open.id) > open.writes) {
      const mayHaveStamp = visit.stamp !== undefined || visit.loaded !== undefined;
      return mayHaveStamp ? '' : undefined;
    }
    const { id, seen } = open;
    if (contents === undefined) return '';
    const isMatched = visit.matched?.id === id && visit.matched.contents === contents;
    const stamp = isMatched ? visit.stamp : visit.stamper(id, contents);
    // The stamp's expiry follows that of the stored session.
    const isExtended = seen && this.map.needsTouch(seen, open.ttlMs);
    return stamp !== visit.stamp || isExtended ? stamp : undefined;
  }

  #count(visit: Visit, contents: string | undefined): void {
    const { uncounted } = visit;
    visit.uncounted = undefined;
    if (uncounted)
      this.#busy.noteRequest(this.#mirror.peek(uncounted.id), contents !== uncounted.contents);
  }

  #readLocally(id: string, visit: Visit, copy: Copy): SessionContent | undefined {
    const found = this.map.parse(id, copy.text, copy.revision);
    if (!found?.value || !(this.map.leftMs(found.seen) > 0)) return undefined;
    const { value, seen } = found;
    const contents = contentsOf(value);
    // Saves an HMAC per request. The stamp differs again only with another secret.
    if (copy.stamp !== visit.stamp) copy.stamp = visit.stamper(id, contents);
    if (copy.stamp !== visit.stamp) return undefined;
    visit.matched = { id, contents };
    visit.uncounted = visit.matched;
    visit.loaded = value;
    const localRead = this.#host.overlaps.noteRead(copy);
    this.#opened(id, value, { seen, contents, localRead }).writes = this.#mirror.writes;
    return value;
  }

  /** Reads from the store, and from the copy only if the store does not respond. */
  async #readBusy(id: string, visit: Visit): Promise<SessionContent | undefined> {
    const { writes } = this.#mirror;
    const reading = this.map.read(id);
    const copy = (await this.#busy.succeeds(reading)) ? undefined : this.#mirror.get(id);
    const local = copy && this.#readLocally(id, visit, copy);
    this.#mirror[local ? 'hits' : 'misses']++;
    return local ?? this.#loaded(await reading, visit, writes);
  }

  async #readExactly(id: string, visit: Visit | undefined): Promise<SessionContent | undefined> {
    const { writes } = this.#mirror;
    const reading = this.map.read(id);
    return this.#loaded(await (visit ? this.#mirror.fill(id, reading) : reading), visit, writes);
  }

  /** @param writes the mirror's count when the exact read began */
  #loaded(found: Found<SessionContent> | undefined, visit: Visit | undefined, writes: number) {
    if (!found?.value) return undefined;
    const { value, seen } = found;
    const [id, contents] = [seen.key, contentsOf(value)];
    if (visit) Object.assign(visit, { loaded: value, uncounted: { id, contents } });
    this.#opened(id, value, { seen, contents, localRead: undefined }).writes = writes;
    return value;
  }

  #opened(id: string, session: SessionContent, loaded?: Loaded): OpenSession {
    const open = new OpenSession(this.#host, id, session, loaded);
    this.#open.set(session, open);
    return open;
  }

  /** An object that was read under another id is a new session. */
  #openAs(id: string, session: SessionContent): OpenSession {
    const open = this.#open.get(session);
    return open !== undefined && open.id === id ? open : this.#opened(id, session);
  }

  #touch(open: OpenSession, contents: string): Promise<void> | undefined {
    const { seen, ttlMs } = open;
    const isUnchanged = open.contents === contents;
    // The response to a failed save must not wait for the store a second time.
    if (isUnchanged && (open.hasFailed || open.hasOthersCookie)) return undefined;
    if (isUnchanged && seen !== undefined && ttlMs > 0) {
      const need = this.map.needsTouch(seen, ttlMs);
      if (need === undefined) return undefined;
      if (need === 'extend') return this.#extensions.extend(open, seen);
    }
    return this.#bypassCopy(open, open.touch(contents));
  }

  #bypassCopy(open: OpenSession, writing: Promise<unknown>): Promise<void> {
    const bypassing = this.#mirror.bypass(open.id, writing);
    open.writes = this.#mirror.writes;
    return bypassing;
  }
}

/** The save reports a session that is not JSON, and its error page needs headers too. */
function contentsIfJson(open: OpenSession): string | undefined {
  try {
    return open.presentContents();
  } catch {
    return undefined;
  }
}
