/**
 * Lets one of two voters continue alone. The bucket's record takes the place of a third vote.
 *
 * Invariant: while the record names a pair, each of the two has every committed entry of every group.
 * - Entering: a pair is recorded only after each group has proven that these are its only voters
 *   (engine/cluster/voter-barriers.ts). From then on, every commit needs both. A group that is created
 *   later starts with the same two.
 * - Leaving: the voters change only through `assign-voters`, which is proposed only after the pair
 *   has been cleared. The same write raises the record's revision, so a delayed attempt to record the
 *   old pair fails.
 *
 * A takeover replaces the pair by compare-and-swap, so only one of the two can win, and none once the
 * pair is cleared. The winner keeps its whole log, and drops the other's messages before it acts
 * alone (engine/cluster/stand-in.ts).
 * - Writes: all committed ones are in the winner's log. The loser cannot commit without the winner.
 * - Reads: one that the loser serves needs a message that the winner sent after the read began, so it
 *   began before the winner could commit alone. Members use no leases, so clocks play no part.
 * - A winner that restarts, or never gets the bucket's response, goes on with the loser as in ordinary
 *   Raft until it reads the record. It is part of every quorum, so it still has every entry. The
 *   voters cannot change meanwhile, because the takeover in the record blocks that.
 * - Repair: a member that has lost part of its log, or has diverged, never claims a takeover. A
 *   directory that was rolled back from outside, such as a volume snapshot, breaks the invariant.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import type { Member } from '../member/member.ts';
import type { MemberId } from '../raft/entry.ts';
import type { ClusterRecord, RecordRepository } from './record.ts';

export interface PairHost {
  readonly member: Member;
  readonly records: RecordRepository;
  readonly clusterId: number;
  readonly stop: CancelSignal;
}

/** Whether the record lets this Raft cluster accept writes. */
export function isRunning(
  record: ClusterRecord | undefined,
  clusterId: number,
): record is ClusterRecord & { readonly state: 'running' } {
  return record?.clusterId === clusterId && record.state === 'running';
}

/**
 * Records in the bucket that these two are the only voters of every group, so either may take over.
 */
export function recordPair(
  { records, clusterId, stop }: PairHost,
  { revision, voters }: { readonly revision: number; readonly voters: readonly MemberId[] },
): Promise<unknown> {
  return records.update((record) => {
    if (!isRunning(record, clusterId) || record.takeover !== undefined) return undefined;
    return record.revision > revision ? undefined : { ...record, revision, pair: voters };
  }, stop);
}

/**
 * Resolves once neither voter of this assignment can take over any more.
 * @param store the store id that the assignment names
 * @throws QuorateError `unsafe-change` if one already has
 */
export async function releasePair(
  host: PairHost | undefined,
  store: string,
  revision: number,
): Promise<void> {
  const current = await host?.records.update((record) => {
    if (!isRunning(record, host.clusterId) || record.takeover !== undefined) return undefined;
    if (record.revision > revision) return undefined;
    return { ...record, revision: revision + 1, pair: undefined };
  }, host.stop);
  if (host === undefined || !isRunning(current, host.clusterId) || current.storeId !== store) {
    const text = 'two voters can be changed only through the bucket that they were recorded in';
    throw new QuorateError('unsafe-change', text);
  }
  if (current.takeover !== undefined)
    throw new QuorateError('unsafe-change', 'one of the two voters has taken over');
}

/** The other of the two recorded voters, if it has failed and this member may take over. */
export function failedPartner(
  { engine, id: self }: Member,
  { pair }: ClusterRecord,
  failAfterMs: number,
): MemberId | undefined {
  const partner = pair?.includes(self) === true ? pair.find((id) => id !== self) : undefined;
  if (partner === undefined) return undefined;
  const { peers, log, system } = engine;
  if (peers.silentMs(partner) < failAfterMs / (peers.isUp(partner) ? 1 : 3)) return undefined;
  const groups = [SYSTEM_GROUP, ...system.state.groups.map(({ id }) => id)];
  const isIntact = engine.quarantines.length === 0 && !groups.some((id) => log.isSuspect(id));
  return isIntact ? partner : undefined;
}

/**
 * Tries to take over from the other voter by compare-and-swap on the record, which starts a new
 * epoch. It does nothing if the recorded voters have changed. The resulting record shows who won.
 */
export function claimTakeover(
  { member, records, clusterId, stop }: PairHost,
  evicted: MemberId,
): Promise<ClusterRecord | undefined> {
  const by = member.id;
  return records.update((record) => {
    if (!isRunning(record, clusterId)) return undefined;
    if (record.pair?.includes(by) !== true || !record.pair.includes(evicted)) return undefined;
    const revision = record.revision + 1;
    return {
      ...record,
      epoch: record.epoch + 1,
      revision,
      pair: undefined,
      takeover: { by, evicted },
    };
  }, stop);
}

/** The coordinator's next step after a takeover, if it has one. */
export function finishTakeover(
  { member, records, clusterId, stop }: PairHost,
  { takeover, storeId: store, epoch }: ClusterRecord,
  { revision, isSettled }: { readonly revision: number; readonly isSettled: boolean },
): (() => Promise<unknown>) | undefined {
  const { by, evicted } = takeover!;
  if (by !== member.id) return undefined;
  if (member.engine.system.member(evicted) !== undefined) {
    const command = {
      type: 'assign-voters',
      after: revision,
      voters: [by],
      evicted,
      store,
    } as const;
    return () => member.proposeSystem(command);
  }
  if (!isSettled) return undefined;
  return () =>
    records.update((record) => {
      const isSame = isRunning(record, clusterId) && record.takeover?.evicted === evicted;
      return isSame && record.epoch === epoch ? { ...record, takeover: undefined } : undefined;
    }, stop);
}
