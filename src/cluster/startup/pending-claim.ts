/**
 * A member's claim to the next epoch. While it is provisional, the member serves nothing and the record
 * stays sealed, so a crash costs nothing. It is confirmed as the last step before the member serves.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { LeaseHolder } from '../lease/lease-holder.ts';
import type { MemberControl } from '../member/member-control.ts';
import type {
  ClusterRecord,
  RecordChange,
  RecordedMember,
  RecordRepository,
} from '../record/record.ts';
import {
  type Claim,
  claimed,
  claimState,
  confirmed,
  named,
  withdrawn,
} from '../record/record-changes.ts';
import type { RecordKeeper } from '../record/record-keeper.ts';
import type { RoleView } from '../roles/role-plan.ts';

interface Announcement {
  readonly claim: Claim;
  readonly holder: RecordedMember;
  /** The record from which the replica has decided to claim. */
  readonly seen: ClusterRecord | undefined;
}

/** Resolves to the record on which the claim is held; to undefined if another replica was first. */
export async function announceClaim(
  records: RecordRepository,
  { claim, holder, seen }: Announcement,
  stop: CancelSignal,
): Promise<ClusterRecord | undefined> {
  const change: RecordChange = (found) => claimed(found, claim, holder, seen?.claim?.clusterId);
  // If only the response was lost, the record shows the claim.
  const record = await records.update(change, stop).catch(async (error: unknown) => {
    const found = await records.read(stop);
    if (found?.claim?.address !== holder.address) throw error;
    return found;
  });
  const isHeld = record?.state === 'running' || record?.claim?.clusterId === claim.clusterId;
  return isHeld && claimState(record, claim) === 'open' ? record : undefined;
}

export interface PendingClaimInit {
  readonly member: MemberControl;
  readonly keeper: RecordKeeper;
  readonly claim: Claim;
  /** The record that the claim was made on. */
  readonly before: ClusterRecord;
  readonly lacksBackup: boolean;
  /** Called once, with the record that shows the claim as won. */
  onWon(record: ClusterRecord): Promise<void>;
}

export class PendingClaim {
  /** `in-doubt` from when a confirmation is sent until a response shows the outcome. */
  state: 'provisional' | 'in-doubt' | 'won' | 'lost' = 'provisional';
  /**
   * The backup of the claimed epoch. An empty store gets one of its own, which it fills before it
   * confirms: a claimant that was replaced must not write to the winner's.
   */
  readonly archive: string;
  /** When another replica first asked about the claim. */
  awaitedSinceMs: number | undefined;
  readonly #init: PendingClaimInit;
  /** Writes of the claim must not overlap. Never rejects. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(init: PendingClaimInit) {
    const { member, before, lacksBackup } = init;
    this.#init = init;
    const isOwn = lacksBackup && before.state === 'sealed';
    this.archive = isOwn ? `${before.epoch + 1}-${member.clusterId.toString(16)}` : before.archive;
  }

  /** @throws QuorateError `removed-member` if another replica has won, or the bucket's error */
  async confirm(view: RoleView, lease: LeaseHolder): Promise<void> {
    const { member, claim } = this.#init;
    const { revision, voters = [] } = view.roles;
    const isAlone = view.isSettled && voters.length === 1;
    await this.#write(async () => {
      if (this.state === 'won' || this.state === 'lost') return;
      this.state = 'in-doubt';
      const record = await lease.renewWith(view, (found) => {
        const founding = claim.claimsAfter === 0 && { foundedAtMs: Math.floor(member.wallMs()) };
        const upgraded = found && { ...found, ...founding, isUpgraded: true };
        const next = confirmed(upgraded, claim, { holder: member.entry, archive: this.archive });
        return (isAlone && named(next, { clusterId: claim.clusterId, revision }, voters)) || next;
      });
      await this.#settle(record);
    });
    if (this.state === 'won') return;
    const error = new QuorateError('removed-member', 'another replica has started the store first');
    member.stop(error);
    throw error;
  }

  /** Gives the claim up, unless it turns out to be won. Rejects if that stays unknown. */
  withdraw(): Promise<void> {
    const { keeper, claim } = this.#init;
    return this.#write(async () => {
      if (this.state === 'provisional') this.state = 'lost';
      if (this.state !== 'in-doubt') return;
      await this.#settle(await keeper.update((found) => withdrawn(found, claim)));
    });
  }

  async #settle(record: ClusterRecord | undefined): Promise<void> {
    const { claim, onWon } = this.#init;
    const isWon = claimState(record, claim) === 'won';
    if (isWon) await onWon(record!);
    this.state = isWon ? 'won' : 'lost';
  }

  #write(work: () => Promise<void>): Promise<void> {
    const written = this.#writing.then(work);
    // The caller gets any error. The next write only needs to wait for this one to settle.
    this.#writing = Promise.allSettled([written]);
    return written;
  }
}
