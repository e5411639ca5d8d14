/**
 * Orders one process's writes to a shared cache. They leave in call order, but overlap, and a read of the
 * store can overtake a write. So writes of different kinds also wait for each other's responses:
 *
 *     set(a, tag T)    write a, read T ──────┤
 *     invalidate(T)                          write T ──────┤
 *     set(b, tag T)                                        write b, read T ──────┤
 *     set(c)                                               write c ──────┤
 *
 * A value is valid while its tags' counters are what its set has read. If the first read saw the
 * invalidation, `a` would survive it. If the second one missed it, `b` would be invalid from the start.
 * From level 0.10 on, a set's command reads the tags itself, but an invalidation still leaves sooner than a set.
 */
import { endOfTurn } from '../../ports/sleep.ts';
import type { Core } from '../runtime/core.ts';

/** Groups of overlapping writes leave this far apart. Each costs a flush of the log, which other calls wait for. */
const lingerMs = 8;

const ignore = (): void => {};
const both = (earlier: Promise<void>, later: Promise<unknown>): Promise<void> =>
  Promise.allSettled([earlier, later]).then(ignore);

export class WriteOrder {
  /** Resolves when the sets so far have read their tags. An invalidation waits for it. */
  tagReads = Promise.resolve();
  /** Resolves when the invalidations so far have ended. A set waits for it. */
  invalidations = Promise.resolve();
  readonly #core: Core;
  /** Resolves when the latest write has been sent. */
  #turn = Promise.resolve();
  /** Writes that have been sent. Without any, a burst leaves at once. */
  #inFlight = 0;
  /** When the latest group of overlapping writes leaves, on the monotonic clock. */
  #groupAtMs = Number.NEGATIVE_INFINITY;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Sends a write after all earlier ones, and settles like it. Later writes wait for `prepare`, but not for `send`. */
  async inTurn<Result>(
    prepare: () => Promise<unknown>,
    send: () => Promise<Result>,
  ): Promise<Result> {
    if (this.#inFlight > 0) this.#linger();
    const sent = this.#turn.then(prepare).then(() => {
      this.#inFlight++;
      return { outcome: send().finally(() => this.#inFlight--) };
    });
    this.#turn = sent.then(ignore, ignore);
    return (await sent).outcome;
  }

  noteTagRead(read: Promise<unknown>): void {
    this.tagReads = both(this.tagReads, read);
  }

  noteInvalidation(invalidation: Promise<unknown>): Promise<unknown> {
    this.invalidations = both(this.invalidations, invalidation);
    return invalidation;
  }

  /** Makes this write and those that follow it wait for the next group. */
  #linger(): void {
    const { clock, client } = this.#core;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#groupAtMs || client.backend.hasManualClock) return;
    const leftMs = Math.max(0, this.#groupAtMs + lingerMs - nowMs);
    const due = leftMs === 0 ? endOfTurn(clock) : client.rest(leftMs);
    this.#groupAtMs = nowMs + leftMs;
    this.#turn = both(this.#turn, due);
  }
}
