/**
 * Finds the sessions that most requests change, as with an idle timeout that sets `seen` each time. Their
 * copies are often stale, and a stale read can fail its save. So they are read from the store, while that
 * responds. So are those with a field on which saves have collided, for where only some users or routes set it.
 * This only chooses the read: a wrong guess costs time or risks a conflict, but loses no change.
 */
import { LRUCache } from 'lru-cache';
import { CancelController } from '../../base/cancel-signal.ts';
import type { Clock } from '../../ports/clock.ts';
import { sleep } from '../../ports/sleep.ts';
import type { Feed } from '../../store/local/feed.ts';

/** What it needs of a session's copy. */
interface Copy {
  readonly text: string;
  saves: number;
}

/** How many requests it takes to change what this process expects of every session. */
const leadMax = 8;
/** A copy counts the saves of all processes, but the unchanged requests of only this one. */
const saves = { busy: 3, max: 8, perUnchanged: 2 };
/** A collision makes at most so many unchanged requests read from the store. */
const readsPerCollision = 200;
const contendedFieldsMax = 8;
/** After this, the copy is used instead. */
const readMsMax = 400;

/** The `saves` of the copy that replaces this one. */
export function savesAfter(previous: Copy | undefined): number {
  return Math.min((previous?.saves ?? 0) + 1, saves.max);
}

export class BusySessions {
  readonly #clock: Clock;
  readonly #feed: Feed;
  /** Recent requests that changed their session, minus those that did not. Without any, all count as busy. */
  #lead = 0;
  /** The fields on which saves have collided, as keys in JSON. */
  readonly #contended = new LRUCache<string, { readsLeft: number }>({ max: contendedFieldsMax });
  /** When a read last failed or was late. Undefined if one has succeeded since. */
  #failedAtMs: number | undefined;

  constructor(clock: Clock, feed: Feed) {
    this.#clock = clock;
    this.#feed = feed;
  }

  /** Call it once for each request that has loaded a session. */
  noteRequest(copy: Copy | undefined, hasChanged: boolean): void {
    this.#lead = Math.max(-leadMax, Math.min(this.#lead + (hasChanged ? 1 : -1), leadMax));
    if (copy === undefined || hasChanged) return;
    copy.saves = Math.max(0, copy.saves - saves.perUnchanged);
    for (const key of this.#contendedIn(copy))
      if (--this.#contended.peek(key)!.readsLeft === 0) this.#contended.delete(key);
  }

  /** Call it when a save finds that others have changed fields since its read, and cannot be merged. */
  noteCollision(fields: readonly string[]): void {
    for (const name of fields)
      this.#contended.set(`${JSON.stringify(name)}:`, { readsLeft: readsPerCollision });
  }

  /** A search spares the parsing. It also finds a nested field of that name, which only costs a read. */
  #contendedIn({ text }: Copy): string[] {
    if (this.#contended.size === 0) return [];
    return [...this.#contended.keys()].filter((key) => text.includes(key));
  }

  prefersStore(copy: Copy): boolean {
    const isBusy =
      this.#lead >= 0 || copy.saves >= saves.busy || this.#contendedIn(copy).length > 0;
    const isStoreUp =
      this.#failedAtMs === undefined || this.#feed.provenAt!.monotonicMs > this.#failedAtMs;
    return isBusy && isStoreUp;
  }

  /** Resolves to whether a read has succeeded in time. The caller handles its error. */
  async succeeds(reading: Promise<unknown>): Promise<boolean> {
    const ended = new CancelController();
    reading.then(
      () => {
        this.#failedAtMs = undefined;
        ended.fire(true);
      },
      () => ended.fire(false),
    );
    await sleep(this.#clock, readMsMax, [ended]);
    if (ended.reason === true) return true;
    this.#failedAtMs = this.#clock.monotonicMs();
    return false;
  }
}
