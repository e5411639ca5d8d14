/**
 * Limits on what costs the server more than the client: streams that end in an error or are reset
 * immediately (CVE-2023-44487, CVE-2025-8671), pings (grpc/proposal, A8), and frames without effect.
 *
 * Cancelling slow or answered requests is never abuse, however many there are. But if this process was paused,
 * it reads requests and their resets together, as if no time had passed between them. Such resets
 * follow many other requests, while in a flood each reset follows its own request. So resets that
 * follow many other requests have a far higher limit.
 */

/** The burst size and rate per second for streams that fail or are reset immediately. */
const brokenMax = 800;
const brokenPerSecond = 30;
/** The burst size for streams that are cancelled early or refused at the concurrency limit. */
const cancelledMax = 20_000;
const cancelledPerSecond = 4_000;
/** Cancelling a stream after this long is always legitimate. */
const earlyCancelMs = 50;
/** If this many streams were opened before a stream's reset, it is not a rapid reset. */
const streamsBetween = 16;
/** Strikes allowed before a client that pings too often is disconnected, as in gRPC servers. */
const pingStrikesMax = 2;
/** The minimum ping interval when no call is in flight. */
const idlePingIntervalMs = 7_200_000;
/** The burst size and rate for frames without effect. Any useful traffic resets the count. */
const idleFramesMax = 10_000;
const idleFramesPerSecond = 100;

/** The streams that a connection can always open. It gets more while its listener has room. */
export const assuredStreams = 4_096;
export const listenerStreamsMax = 131_072;

/** Allows a burst of `max` events, then `perSecond` events per second. */
class TokenBucket {
  readonly #max: number;
  readonly #perSecond: number;
  #left: number;
  #lastMs = 0;

  constructor(max: number, perSecond: number) {
    this.#max = max;
    this.#perSecond = perSecond;
    this.#left = max;
  }

  /** Takes a token, and returns whether the limit is exceeded. */
  exceeded(nowMs: number): boolean {
    const gained = ((nowMs - this.#lastMs) / 1_000) * this.#perSecond;
    this.#lastMs = nowMs;
    this.#left = Math.min(this.#max, this.#left + gained) - 1;
    return this.#left < 0;
  }

  renew(): void {
    this.#left = this.#max;
  }
}

export class Abuse {
  readonly #pingIntervalMsMin: number;
  readonly #broken = new TokenBucket(brokenMax, brokenPerSecond);
  readonly #cancelled = new TokenBucket(cancelledMax, cancelledPerSecond);
  readonly #idle = new TokenBucket(idleFramesMax, idleFramesPerSecond);
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;

  constructor(pingIntervalMsMin: number) {
    this.#pingIntervalMsMin = pingIntervalMsMin;
  }

  /** Resets the ping limit after a response: clients may then ping to measure round trips. */
  answered(): void {
    this.#strikes = 0;
    this.#lastPingMs = Number.NEGATIVE_INFINITY;
  }

  /** Records that request data was received or response data was sent. */
  useful(): void {
    this.#idle.renew();
  }

  /** Counts a frame without effect. Returns true if the limit is exceeded. */
  idle(nowMs: number): boolean {
    return this.#idle.exceeded(nowMs);
  }

  /** Counts a ping. Returns true if the limit is exceeded. */
  pinged(nowMs: number, streams: number): boolean {
    const apartMs = streams === 0 ? idlePingIntervalMs : this.#pingIntervalMsMin;
    if (nowMs - this.#lastPingMs < apartMs) this.#strikes++;
    this.#lastPingMs = nowMs;
    return this.#strikes > pingStrikesMax;
  }

  /** Counts a stream that ended with a client error. Returns true if the limit is exceeded. */
  broken(nowMs: number): boolean {
    return this.#broken.exceeded(nowMs);
  }

  /** Counts a stream refused at the concurrency limit. Returns true if there were too many. */
  refused(nowMs: number): boolean {
    return this.#cancelled.exceeded(nowMs);
  }

  /**
   * Counts a stream that the client reset. Returns true if the limit is exceeded.
   * @param stream when it was opened, and how many streams were opened after it
   */
  brokenOff(nowMs: number, stream: { readonly beganMs: number; readonly later: number }): boolean {
    if (nowMs - stream.beganMs >= earlyCancelMs) return false;
    const allowance = stream.later < streamsBetween ? this.#broken : this.#cancelled;
    return allowance.exceeded(nowMs);
  }
}
