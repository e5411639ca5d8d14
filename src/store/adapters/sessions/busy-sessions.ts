/**
 * Finds the sessions that most requests change, as with an idle timeout that sets `seen` each time. Their
 * copies are often stale, and a stale read can fail its save. So they are read from the store, while that
 * responds. This only chooses the read: a wrong guess costs time or risks a conflict, but loses no change.
 */
import { CancelController } from '../../../base/cancel-signal.ts';
import type { Clock } from '../../../ports/clock.ts';
import { sleep } from '../../../ports/sleep.ts';
import type { Feed } from '../../local/feed.ts';

/** What it needs of a session's copy. */
interface Copy {
  saves: number;
}

/** How many requests it takes to change what this process expects of every session. */
const leadMax = 8;
/** A copy counts the saves of all processes, but the unchanged requests of only this one. */
const saves = { busy: 3, max: 8, perUnchanged: 2 };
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
  /** When a read last failed or was late. Undefined if one has succeeded since. */
  #failedAtMs: number | undefined;

  constructor(clock: Clock, feed: Feed) {
    this.#clock = clock;
    this.#feed = feed;
  }

  /** Call it once for each request that has loaded a session. */
  noteRequest(copy: Copy | undefined, hasChanged: boolean): void {
    this.#lead = Math.max(-leadMax, Math.min(this.#lead + (hasChanged ? 1 : -1), leadMax));
    if (copy && !hasChanged) copy.saves = Math.max(0, copy.saves - saves.perUnchanged);
  }

  prefersStore(copy: Copy): boolean {
    const isBusy = this.#lead >= 0 || copy.saves >= saves.busy;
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
