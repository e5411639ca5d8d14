/**
 * Limits on what costs the server more than the client: streams that end in an error or are reset
 * immediately (CVE-2023-44487, CVE-2025-8671), pings (grpc/proposal, A8), and frames without effect.
 *
 * Cancelling slow requests is never abuse, however many there are. But if this process was paused, it
 * reads requests and their resets together, as if no time had passed between them. Such resets follow
 * many other requests, while in a flood each reset follows its own request. So the limit for the
 * former is far higher.
 */

/** Streams that may end by an error, or at once: as many, and as many a second from then on. */
const brokenMax = 800;
const brokenPerSecond = 30;
/** Streams that may be given up early, or not be taken for want of room. */
const givenUpMax = 20_000;
const givenUpPerSecond = 4_000;
/** Who waited for so long has given up for a reason. */
const patienceMs = 50;
/** With so many streams begun in between, a stream was not begun only to be broken off. */
const streamsBetween = 16;
/** Strikes before a client that pings too often is sent away; what gRPC's servers grant. */
const pingStrikesMax = 2;
/** Without any call under way, a ping in so long is enough. */
const idlePingIntervalMs = 7_200_000;
/** Frames that bring nothing, since anything was sent or came last; and as many a second besides. */
const idleFramesMax = 10_000;
const idleFramesPerSecond = 100;

/** So many at once, and so many a second from then on. */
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

  /** Whether one more is too many. */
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
  readonly #givenUp = new TokenBucket(givenUpMax, givenUpPerSecond);
  readonly #idle = new TokenBucket(idleFramesMax, idleFramesPerSecond);
  #strikes = 0;
  #lastPingMs = Number.NEGATIVE_INFINITY;

  constructor(pingIntervalMsMin: number) {
    this.#pingIntervalMsMin = pingIntervalMsMin;
  }

  /** Whoever gets answers may measure the round trip by pings. */
  answered(): void {
    this.#strikes = 0;
    this.#lastPingMs = Number.NEGATIVE_INFINITY;
  }

  /** Something of a request has come, or of an answer has left. */
  useful(): void {
    this.#idle.renew();
  }

  /** Whether one more frame that brings nothing is too many. */
  idle(nowMs: number): boolean {
    return this.#idle.exceeded(nowMs);
  }

  /** Whether a ping is one too many. */
  pinged(nowMs: number, streams: number): boolean {
    const apartMs = streams === 0 ? idlePingIntervalMs : this.#pingIntervalMsMin;
    if (nowMs - this.#lastPingMs < apartMs) this.#strikes++;
    this.#lastPingMs = nowMs;
    return this.#strikes > pingStrikesMax;
  }

  /** Whether a stream that ended by the client's error is one too many. */
  broken(nowMs: number): boolean {
    return this.#broken.exceeded(nowMs);
  }

  /** Whether a stream that was not taken, for there were enough, is one too many. */
  refused(nowMs: number): boolean {
    return this.#givenUp.exceeded(nowMs);
  }

  /**
   * Whether a stream that the client broke off is one too many.
   * @param stream when it was begun, and how many were begun since
   */
  brokenOff(nowMs: number, stream: { readonly beganMs: number; readonly later: number }): boolean {
    if (nowMs - stream.beganMs >= patienceMs) return false;
    const allowance = stream.later < streamsBetween ? this.#broken : this.#givenUp;
    return allowance.exceeded(nowMs);
  }
}
