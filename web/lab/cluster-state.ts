/** Summarizes the cluster's state at one moment. */
import type { MemberMoment, Moment } from '../../src/recording/moment.ts';

export function runningIn(now: Moment): readonly MemberMoment[] {
  return [...now.members.values()].filter(({ process }) => process === 'running');
}

/** The leader with the highest term. A partitioned leader may not know that it was replaced. */
export function leaderOf(now: Moment): MemberMoment | undefined {
  const leaders = runningIn(now).filter(({ role }) => role === 'leader');
  return leaders.reduce<MemberMoment | undefined>((latest, each) => {
    return latest !== undefined && latest.term >= each.term ? latest : each;
  }, undefined);
}

/** Whether the network is partitioned or any link is cut. */
export function isPartitioned({ links, sides }: Moment): boolean {
  return sides.length > 1 || [...links.values()].some(({ state }) => state === 'cut');
}

/** The leader with too few others for a quorum, and the rest. */
export function sidesAgainstLeader(now: Moment): readonly (readonly string[])[] {
  const leader = leaderOf(now);
  const others = runningIn(now).filter((each) => each !== leader);
  const names = [...(leader ? [leader] : []), ...others].map(({ name }) => name);
  const minority = names.slice(0, Math.max(1, Math.ceil(names.length / 2) - 1));
  return [minority, [...now.members.keys()].filter((name) => !minority.includes(name))];
}

/** The lowest number that no member has heard, since gossip ignores a value that it knows. */
export function unheardValue({ members }: Moment): string {
  let value = 1;
  while ([...members.values()].some(({ heard }) => heard.has(String(value)))) value++;
  return String(value);
}
