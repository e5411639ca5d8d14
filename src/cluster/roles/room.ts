/**
 * What happens to a member whose disk is full. Pure. It stops every write, so it is removed, but only once
 * members with room hold all the votes. Equal disks fill together, and must not leave one by one, so
 * having room takes far more than not being full.
 */
import type { Space } from '../../ports/disk.ts';
import type { Watched } from './member-watch.ts';

const MIB = 2 ** 20;

function spareBytes({ totalBytes }: Space): number {
  return Math.max(32 * MIB, Math.min(128 * MIB, totalBytes / 4));
}

/** Copies of a large store differ in size, so the margin grows with it. */
export function hasRoom(space: Space, storeBytes: number): boolean {
  return space.freeBytes >= spareBytes(space) + storeBytes / 4;
}

/** A joining member holds the snapshot beside the store that it builds from it. */
export function bytesToJoin(space: Space, storeBytes: number): number {
  return spareBytes(space) + 2 * storeBytes;
}

function isFull({ state, report }: Watched): boolean {
  return state !== 'silent' && state !== 'leaving' && report?.disk === 'full';
}

export function mayHoldVote({ state, report }: Watched): boolean {
  return state === 'ready' && report?.isCaughtUp === true && report.disk === 'roomy';
}

/** While a member is full and another has room, those without room give their votes away. */
export function retireCrowded(members: readonly Watched[]): readonly Watched[] {
  if (!members.some(isFull)) return members;
  // A release that is on probation must not end up with the only copy.
  const areAllNew = members.every(({ isNew, state }) => isNew === true || state === 'silent');
  const isHeir = (each: Watched) => mayHoldVote(each) && (!each.isNew || each.isVoter || areAllNew);
  const isUnknown = ({ state, report }: Watched) => state === 'ready' && report?.disk === undefined;
  if (!members.some(isHeir) || members.some(isUnknown)) return members;
  return members.map((each) => {
    const isCrowded = isFull(each) || (each.state === 'ready' && each.report?.disk === 'tight');
    return isCrowded ? { ...each, state: 'retiring' } : each;
  });
}

/** The full members that may become clients, once the voters have settled. */
export function dismissible(members: readonly Watched[]): Watched[] {
  return members.every((each) => !each.isVoter || mayHoldVote(each)) ? members.filter(isFull) : [];
}
