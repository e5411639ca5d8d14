/** Summarizes the cluster's state at one moment. */
import type { MemberMoment, Moment } from '../../src/recording/moment.ts';

export function runningIn(now: Moment): readonly MemberMoment[] {
  return [...now.members.values()].filter(({ process }) => process === 'running');
}

/** Who leads in the highest term: one that was cut off may not know yet that it no longer does. */
export function leaderOf(now: Moment): MemberMoment | undefined {
  const leaders = runningIn(now).filter(({ role }) => role === 'leader');
  return leaders.reduce<MemberMoment | undefined>((latest, each) => {
    return latest !== undefined && latest.term >= each.term ? latest : each;
  }, undefined);
}

/** Whether some do not reach others. */
export function isParted({ links, sides }: Moment): boolean {
  return sides.length > 1 || [...links.values()].some(({ state }) => state === 'cut');
}
