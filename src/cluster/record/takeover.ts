/**
 * Lets one of two voters continue alone. The bucket's record takes the place of a third vote.
 *
 * Invariant: each member that the record names, in `pair` or as `sole`, is in every quorum of every
 * group, and so has every committed entry.
 * - Entering: voters are named only after each group has proven that they are its only ones
 *   (engine/cluster/voter-barriers.ts). A group that is created later starts with the same voters.
 * - Leaving: the voters change only through `assign-voters`. Before that is proposed, the record drops
 *   every member that could be outside a quorum during or after the change. The same write raises the
 *   record's revision, so a delayed attempt to name the old voters fails.
 * - A second voter joins a sole one without a write, and only after the previous change has settled. So
 *   the sole voter never has more than one partner, and no leader adds a third voter on the way.
 *
 * A takeover is a compare-and-swap that leaves only the winner named, so only one of two can win, and
 * none that the record has dropped. The winner keeps its whole log, and drops the other's messages
 * before it acts alone (engine/cluster/stand-in.ts).
 * - Writes: all committed ones are in the winner's log. The loser cannot commit without the winner.
 * - Reads: one that the loser serves needs a message that the winner sent after the read began, so it
 *   began before the winner could commit alone. Clocks play no part.
 * - A winner that restarts, or never gets the bucket's response, goes on with the loser as in ordinary
 *   Raft until it reads the record. It is part of every quorum, so it still has every entry. No change
 *   of the voters can end that meanwhile, because the takeover in the record blocks every release.
 * - Repair: a member that has lost part of its log, or has diverged, never claims a takeover. A
 *   directory that was rolled back from outside, such as a volume snapshot, breaks the invariant.
 */
import type { Roles } from '../../engine/cluster/roles.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { ClusterRecord } from './record.ts';

/** What a member knows when it considers a takeover. */
export interface PartnerView {
  readonly self: MemberId;
  readonly roles: Roles | undefined;
  /** The voters of its groups, outgoing ones included. */
  readonly voters: readonly MemberId[];
  /** It has not diverged, and has lost no part of any log. */
  readonly isIntact: boolean;
  hasFailed(id: MemberId): boolean;
}

/** The other of two voters, if it has failed and this member may take over. */
export function failedPartner(view: PartnerView, record: ClusterRecord): MemberId | undefined {
  const { self, roles } = view;
  // A record that the assignment doesn't name was not told when the voters last changed.
  const isSole = record.sole === self && roles?.store === record.storeId;
  const partners = isSole ? view.voters : record.pair?.includes(self) ? record.pair : [];
  const partner = partners.find((id) => id !== self && id !== record.takeover?.evicted);
  return partner !== undefined && view.isIntact && view.hasFailed(partner) ? partner : undefined;
}
