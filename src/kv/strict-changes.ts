/**
 * etcd's `strict-reconfig-check`: rejects voter changes while so many members are offline that the
 * quorum would be at risk. In Quorate a new member votes only once it has caught up, so adding one
 * is always safe. It is rejected anyway, because operators and tools rely on that, and removing a
 * member can cost the quorum here as well.
 *
 * Source: etcd 3.6, server/etcdserver/server.go, mayAddMember and mayRemoveMember.
 */
import { QuorateError } from '../base/errors.ts';
import { majority } from '../raft/quorum.ts';

/** How long a peer must have been connected to count as healthy, as in etcd. */
const STEADY_MS = 5_000;

/** One member's view of its peer connections. */
export interface SeenPeers {
  readonly self: number;
  readonly nowMs: () => number;
  /** `sinceMs` is when the connection was established; undefined if disconnected. */
  readonly peers: () => readonly { readonly peer: number; readonly sinceMs: number | undefined }[];
}

/** Rejects membership changes that look unsafe from this member. */
export class StrictChanges {
  readonly #seen: SeenPeers;

  constructor(seen: SeenPeers) {
    this.#seen = seen;
  }

  /** @throws QuorateError `unhealthy-cluster` */
  checkAdding(voters: readonly number[]): void {
    // The new member counts as offline.
    if (voters.length > 1 && this.#steady(voters) < majority(voters.length + 1)) refuse();
  }

  /** @throws QuorateError `unhealthy-cluster`, `not-enough-started-members` */
  checkRemoving(voters: readonly number[], leaving: number): void {
    if (!voters.includes(leaving)) return;
    if (voters.length === 1) {
      throw new QuorateError('not-enough-started-members', 'the last member cannot be removed');
    }
    // An offline member does not contribute to the quorum, so removing it is safe.
    if (leaving !== this.#seen.self && this.#connectedMs(leaving) === undefined) return;
    if (this.#steady(voters) - 1 < majority(voters.length - 1)) refuse();
  }

  #steady(voters: readonly number[]): number {
    const isSteady = (voter: number): boolean =>
      voter === this.#seen.self || (this.#connectedMs(voter) ?? 0) >= STEADY_MS;
    return voters.filter(isSteady).length;
  }

  /** How long the peer has been connected; undefined if it is not. */
  #connectedMs(voter: number): number | undefined {
    const sinceMs = this.#seen.peers().find(({ peer }) => peer === voter)?.sinceMs;
    return sinceMs === undefined ? undefined : this.#seen.nowMs() - sinceMs;
  }
}

function refuse(): never {
  throw new QuorateError(
    'unhealthy-cluster',
    'the membership change is unsafe: too few members have been connected for long enough',
  );
}
