/**
 * Lets the batches of busy clients share one round of replication, which costs more than the calls
 * in it.
 *
 * A busy client has one batch in flight, and sends the next as soon as it has the response.
 * Left alone, such clients stay out of step and each pays for its own round. So the leader briefly
 * holds a batch while others are expected. Light traffic is never held, and holding pauses if it
 * does not pay.
 */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import { writeCache } from '../../primitives/cache-rules.ts';
import type { WireCall } from '../../primitives/native/protocol.ts';

export const holdMsMax = 4;
/** A batch with this many calls shows that its client is busy. */
export const busyCallsMin = 8;
/**
 * The most batches held for one round. More would save little, and leave the leader idle meanwhile.
 */
export const heldMax = 8;
/**
 * A score that decides whether to keep holding batches. It gains 1 if all expected batches arrive
 * during a hold, and loses `timeout` if the hold times out. Below zero, holding pauses.
 */
const credit = { initial: 4, max: 32, timeout: 2 };
export const pausedBatches = 500;

/** A call counts once for each value that it writes, because machines and caches send many writes in one. */
export function operationsIn(calls: readonly WireCall[]): number {
  let operations = 0;
  for (const { 0: name, 1: args, 2: blobs } of calls) {
    const rows = name === writeCache.name && Array.isArray(args) ? args[2] : undefined;
    operations += Math.max(1, Array.isArray(rows) ? rows.length : blobs);
  }
  return operations;
}

export class GroupCommit {
  readonly #clock: Clock;
  #held: (() => void)[] = [];
  #cancelTimer: Cancel | undefined;
  #inFlight = 0;
  /** The number of busy clients that have their response and have not sent their next batch. */
  #returning = 0;
  #respondedMs = 0;
  #isBusy = false;
  #credit = credit.initial;
  #pausedFor = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isHolding(): boolean {
    return this.#held.length > 0;
  }

  /** If it returns a promise, wait for that before proposing the batch. Then call `finished`. */
  admit(): Promise<void> | undefined {
    const isStale = this.#clock.monotonicMs() - this.#respondedMs > holdMsMax;
    this.#returning = isStale ? 0 : Math.max(0, this.#returning - 1);
    const isPaused = this.#pausedFor > 0 && this.#pausedFor-- > 0;
    if (isPaused || !this.#isBusy || this.#isComplete()) {
      this.#release(1);
      this.#inFlight++;
      return undefined;
    }
    this.#cancelTimer ??= this.#clock.after(holdMsMax, () => {
      this.#returning = 0;
      this.#release(-credit.timeout);
    });
    return new Promise((resolve) => this.#held.push(resolve));
  }

  /** @param calls the batch's {@link operationsIn}; 0 if it failed */
  finished(calls: number): void {
    this.#inFlight--;
    this.#isBusy = calls >= busyCallsMin;
    if (this.#isBusy) {
      this.#returning++;
      this.#respondedMs = this.#clock.monotonicMs();
    } else if (this.#isComplete()) this.#release(0);
  }

  #isComplete(): boolean {
    return this.#inFlight + this.#returning === 0 || this.#held.length + 1 >= heldMax;
  }

  #release(earned: number): void {
    const held = this.#held;
    if (held.length === 0) return;
    this.#held = [];
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#credit = Math.min(this.#credit + earned, credit.max);
    if (this.#credit < 0) {
      this.#credit = credit.initial;
      this.#pausedFor = pausedBatches;
    }
    this.#inFlight += held.length;
    for (const proceed of held) proceed();
  }
}
