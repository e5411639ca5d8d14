/** A follower's side of committing its own writes: when to ask for that, and responding locally. */
import type { Replica } from '../../engine/group/replica.ts';
import type { Clock } from '../../ports/clock.ts';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';
import { localDelayMsMax } from './follower-policy.ts';
import { LeaderDistance, type LeaderDistanceInit } from './leader-distance.ts';
import { LocalResults } from './local-results.ts';

export interface OwnCommitsInit extends LeaderDistanceInit {
  /** Undefined if this member cannot respond from its state. */
  respond(applied: AppliedBatch): Uint8Array | undefined;
}

/** Passes the write to the leader. `commits` asks for an announcement. */
type Forward = (commits: boolean) => Promise<Uint8Array>;

/** Valid for one leader. */
export class OwnCommits {
  readonly distance: LeaderDistance;
  readonly results = new LocalResults();
  readonly #clock: Clock;
  readonly #respond: OwnCommitsInit['respond'];
  /** Every read waits for an announced entry, so none is asked for while commits are slow. */
  #wasSlow = false;

  constructor(init: OwnCommitsInit) {
    this.distance = new LeaderDistance(init);
    this.#clock = init.clock;
    this.#respond = init.respond;
  }

  /** Call it for each write. Returns whether to send it through {@link write}. */
  wants({ raft: { core } }: Replica, batch: Uint8Array): boolean {
    if (this.distance.isNear || !core.leader || !core.isQuorumWith(core.leader)) return false;
    this.distance.measure();
    return this.distance.isNetworkBound && this.results.accepts(batch);
  }

  async write(batch: Uint8Array, forward: Forward): Promise<Uint8Array> {
    const sentMs = this.#clock.monotonicMs();
    const isLaterThan = (roundTrips: number): boolean =>
      this.#clock.monotonicMs() - sentMs > roundTrips * this.distance.roundTripMs + localDelayMsMax;
    try {
      const fromLeader = forward(!this.#wasSlow);
      const applied = await this.results.before(fromLeader, batch);
      // A follower's cluster time is that of its last entry. After a slow commit, the response would
      // give a worker more time for a claim than the leader does.
      const local = applied === undefined || isLaterThan(1) ? undefined : this.#respond(applied);
      return local ?? (await fromLeader);
    } finally {
      this.#wasSlow = isLaterThan(2);
    }
  }
}
