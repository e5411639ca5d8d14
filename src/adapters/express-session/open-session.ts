/**
 * One session object of a request, from its read through its saves. If another save came in between:
 *
 * 1. If the request read nothing that changed, its changes are merged in.
 * 2. Otherwise, if an exact read would have missed the change too, the nested values that it changed are applied.
 * 3. Otherwise the save fails, because it would undo a change that was acknowledged before the request.
 */

import { jsonText } from '../../store/values/formats.ts';
import type { BusySessions } from './busy-sessions.ts';
import { assignedPaths, type Objects, objectsOf, withChanges } from './changes.ts';
import { FieldUse, untracked } from './field-use.ts';
import { changedFields, merge } from './merge.ts';
import type { LocalRead, Overlaps } from './overlaps.ts';
import { conflict, type Draft, replaceSession } from './replace.ts';
import type { Found, Seen, SessionMap } from './session-map.ts';
import { contentsOf } from './stamp.ts';
import {
  hasOthersCookie,
  lifetimeMs,
  type SessionContent,
  withCookieOf,
} from './stored-sessions.ts';

export interface SessionHost {
  readonly map: SessionMap<SessionContent>;
  readonly overlaps: Overlaps;
  readonly busy: BusySessions;
  /** The lifetime of a session whose cookie has none. */
  readonly ttlMs: number;
}

export interface Loaded {
  readonly seen: Seen;
  readonly contents: string;
  /** Undefined after an exact read. */
  readonly localRead: LocalRead | undefined;
}

export class OpenSession {
  readonly id: string;
  /** What it was read as, or last given to a write as. */
  contents: string | undefined;
  /** The mirror's count of writes at that time. */
  writes = 0;
  /** Undefined from the start of a write until the store's record is known again. */
  seen: Seen | undefined;
  /** The last write, while it is in flight. */
  writing: Promise<unknown> | undefined;
  hasFailed = false;
  /** Whether the record has another request's cookie settings, which a touch must not undo. */
  hasOthersCookie = false;
  readonly #host: SessionHost;
  /** The application's object, so reads of it must be `untracked`. */
  #object: SessionContent;
  /** Undefined for a session that no library has loaded. */
  #use: FieldUse | undefined;
  /** A record of the session as this request read or last saved it. Undefined while it is new. */
  #baseText: string | undefined;
  #baseObjects: Objects | undefined;
  /** Undefined once the request is known to have missed only overlapping changes. */
  #localRead: LocalRead | undefined;

  constructor(host: SessionHost, id: string, object: SessionContent, loaded?: Loaded) {
    this.#host = host;
    this.id = id;
    this.#object = object;
    this.contents = loaded?.contents;
    this.seen = loaded?.seen;
    this.#baseText = loaded?.seen.text;
    this.#baseObjects = loaded && objectsOf(Object(object));
    this.#localRead = loaded?.localRead;
  }

  /** The session's present cookie, without its data. */
  get cookiePart(): SessionContent {
    const cookie = untracked(this.#object, () => this.#object.cookie);
    return cookie === undefined ? {} : { cookie };
  }

  /** @throws if the session is not JSON */
  presentContents(): string {
    return untracked(this.#object, () => contentsOf(this.#object));
  }

  get ttlMs(): number {
    return lifetimeMs(this.cookiePart, this.#host.ttlMs, this.seen);
  }

  /** Whether it is new and has no data, so that a failed save loses nothing. */
  get isBlank(): boolean {
    return (
      this.#baseText === undefined && Object.keys(this.#object).every((name) => name === 'cookie')
    );
  }

  /** Follows the object that the library has made for the application. */
  track(session: SessionContent): void {
    this.#object = session;
    this.#use = new FieldUse(session);
  }

  /** @returns the revision, if the save was stored */
  save(contents: string, generation: string | undefined): Promise<unknown> {
    const { map, overlaps } = this.#host;
    const { id, ttlMs } = this;
    // The application may change its object while the save waits.
    const text = untracked(this.#object, () => jsonText({ value: this.#object }));
    const own: SessionContent = JSON.parse(text).value;
    const objects = untracked(this.#object, () => objectsOf(this.#object));
    const assigned = [...(this.#use?.assigned ?? [])];
    const draftFor = (stored: Found<SessionContent>) => this.#draft(own, objects, ttlMs, stored);
    return this.#write(contents, async (known) => {
      const isNew = this.#baseText === undefined && generation === undefined;
      const seen = isNew
        ? await map.write(id, own, ttlMs)
        : await overlaps.settled(replaceSession(map, { id, known, generation, draftFor }));
      this.#baseText = text;
      this.#baseObjects = objects;
      for (const name of assigned) this.#use?.assigned.delete(name);
      return seen;
    });
  }

  /** Stores only the cookie and its expiry. */
  touch(contents: string): Promise<unknown> {
    const { id, ttlMs, cookiePart, writing } = this;
    const isForced = this.contents !== undefined && this.contents !== contents;
    return this.#write(contents, async (seen) => {
      // The save before it may have failed, which it reports itself, or found another request's settings.
      const [save] = writing ? await Promise.allSettled([writing]) : [];
      if (!isForced && (save?.status === 'rejected' || this.hasOthersCookie)) return undefined;
      await this.#host.map.touch(id, ttlMs, withCookieOf(cookiePart), { seen, isForced });
      return undefined;
    });
  }

  #write(contents: string, send: (known: Seen | undefined) => Promise<Seen | undefined>) {
    const known = this.seen;
    const start = () => send(known);
    // A save can take several attempts, and the next one of the same request must not overtake it.
    const sending = this.writing?.then(start, start) ?? start();
    const end = (seen: Seen | undefined, hasFailed: boolean): void => {
      if (this.writing !== sending) return;
      this.writing = undefined;
      this.seen = seen;
      this.hasFailed = hasFailed;
    };
    this.contents = contents;
    this.seen = undefined;
    this.writing = sending;
    this.hasFailed = false;
    sending.then(
      (seen) => end(seen, false),
      () => end(undefined, true),
    );
    return sending.then((seen) => seen?.revision);
  }

  async #draft(
    own: SessionContent,
    objects: Objects,
    ttlMs: number,
    stored: Found<SessionContent>,
  ): Promise<Draft<SessionContent>> {
    const { overlaps, busy } = this.#host;
    if (this.#baseText === undefined)
      return { session: own, ttlMs, settlesMs: await overlaps.settlesMs() };
    const { value: base } = JSON.parse(this.#baseText);
    const versions = { base, own: { ...own }, stored: { ...stored.value } };
    let merged: SessionContent | undefined = merge(versions, this.#use);
    if (merged === undefined) {
      busy.noteCollision(changedFields(base, stored.value));
      await this.#checkWasCurrent(stored);
      merged = withChanges({ ...versions, assigned: assignedPaths(this.#baseObjects, objects) });
    }
    this.hasOthersCookie = hasOthersCookie(versions);
    return {
      session: this.hasOthersCookie ? merged : withCookieOf(own)(merged),
      ttlMs: this.hasOthersCookie ? lifetimeMs(stored.value, this.#host.ttlMs, stored.seen) : ttlMs,
      settlesMs: await overlaps.settlesMs(),
    };
  }

  async #checkWasCurrent(stored: Found<SessionContent>): Promise<void> {
    if (this.#localRead === undefined) return;
    if (!(await this.#host.overlaps.wasCurrent(this.#localRead, stored)))
      throw conflict(
        'the request used an outdated copy of a field that another request had changed',
      );
    this.#localRead = undefined;
  }
}
