/**
 * The leader lease, for reads without a heartbeat round (thesis §6.4.1). A quorum that heard from
 * the leader within the minimum election timeout grants no votes, so there is no other leader.
 *
 * The lease starts when the confirming heartbeats were *sent*, on the leader's monotonic clock, so
 * any pause shortens it. It lasts the election timeout minus the allowed drift and one tick,
 * because a follower may tick right after the heartbeat. Once the leader asks another member to
 * campaign, leases are disabled for the term, since that election ignores recent leader contact.
 */
import type { Settings } from './options.ts';

/** The number of rounds whose send time is retained. Older rounds do not extend the lease. */
const ROUNDS_MAX = 64;

export class Lease {
  readonly #durationMs: number;
  #sent: { readonly round: number; readonly atMs: number }[] = [];
  #untilMs = Number.NEGATIVE_INFINITY;
  #forfeited = false;

  constructor({ reads, lease, electionTicks }: Settings) {
    const usable = reads === 'lease' && lease !== undefined;
    this.#durationMs = usable ? (electionTicks - 1) * lease.tickMs * (1 - lease.driftRatioMax) : 0;
  }

  get inUse(): boolean {
    return this.#durationMs > 0;
  }

  /** Records when the heartbeats of `round` were created. */
  sent(round: number, atMs: number): void {
    this.#sent.push({ round, atMs });
    if (this.#sent.length > ROUNDS_MAX) this.#sent.shift();
  }

  /** Extends the lease after a quorum has acknowledged `round`. */
  confirmed(round: number): void {
    while (this.#sent.length > 0 && this.#sent[0]!.round <= round) {
      this.#untilMs = this.#sent.shift()!.atMs + this.#durationMs;
    }
  }

  holds(nowMs: number): boolean {
    return !this.#forfeited && nowMs < this.#untilMs;
  }

  /** Disables the lease for the rest of the term. */
  forfeit(): void {
    this.#forfeited = true;
  }

  reset(): void {
    this.#sent = [];
    this.#untilMs = Number.NEGATIVE_INFINITY;
    this.#forfeited = false;
  }
}
