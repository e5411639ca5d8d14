/**
 * Each tour's setup, with a completion condition and an automatic action for each step. The last step
 * has no condition.
 */
import type { Act, Session } from '../../../src/lab/session.ts';
import type { MemberMoment, Moment } from '../../../src/recording/moment.ts';
import {
  isPartitioned,
  leaderOf,
  runningIn,
  sidesAgainstLeader,
  unheardValue,
} from '../cluster-state.ts';
import { sidesOf } from '../geometry.ts';
import type { TourName } from './en.ts';

export interface Step {
  /** Whether the step's completion condition holds. */
  readonly isDone: (now: Moment) => boolean;
  /** The action that the user is asked to take. Absent if the step is only watched. */
  readonly action?: (now: Moment) => Act | undefined;
}

export interface Tour {
  readonly session: Session;
  readonly steps: readonly Step[];
}

const all = (now: Moment): readonly MemberMoment[] => [...now.members.values()];
const followers = (now: Moment): readonly MemberMoment[] =>
  runningIn(now).filter(({ role, name }) => role === 'follower' && name !== leaderOf(now)?.name);

const commandsOf = (member: MemberMoment | undefined): number => member?.commands.length ?? 0;

const leaderElected: Step = { isDone: (now) => leaderOf(now) !== undefined };
const end: Step = { isDone: () => false };

const healPartition = (now: Moment): Act | undefined =>
  isPartitioned(now) ? { do: 'split', sides: [] } : undefined;

const cutLinksOf = ({ links }: Moment, name: string): number =>
  [...links.values()].filter(({ from, state }) => from === name && state === 'cut').length;

function allAgree(now: Moment): boolean {
  const [first, ...others] = runningIn(now);
  return first !== undefined && others.every((each) => each.commit === first.commit);
}

/** Whether the member's log has a user command that it does not know to be committed. */
function hasUncommitted({ log, commit }: MemberMoment): boolean {
  return log.entries.some(({ text }, at) => text !== '' && log.first + at > commit);
}

/** Writes x through the leader, unless a command is still uncommitted. */
function write(now: Moment, value: string): Act | undefined {
  const leader = leaderOf(now);
  if (leader === undefined || hasUncommitted(leader)) return undefined;
  return { do: 'write', member: leader.name, key: 'x', value };
}

const election: Tour = {
  session: { kind: 'raft', seed: 5, members: 5, actions: [] },
  steps: [
    {
      isDone: (now) => runningIn(now).some(({ role }) => role === 'candidate' || role === 'leader'),
    },
    leaderElected,
    {
      isDone: (now) => all(now).some(({ process }) => process === 'down') && !leaderOf(now),
      action: (now) => {
        const leader = leaderOf(now);
        return leader && { do: 'kill', member: leader.name };
      },
    },
    leaderElected,
    {
      isDone: (now) => {
        const term = leaderOf(now)?.term;
        const following = runningIn(now).filter(
          (each) => each.role !== undefined && each.term === term,
        );
        return following.length === now.members.size;
      },
      action: (now) => {
        const killed = all(now).find(({ process }) => process === 'down');
        return killed && { do: 'start', member: killed.name };
      },
    },
    end,
  ],
};

const replication: Tour = {
  session: { kind: 'raft', seed: 6, members: 3, actions: [] },
  steps: [
    leaderElected,
    {
      isDone: (now) => leaderOf(now)?.log.entries.some(({ text }) => text !== '') ?? false,
      action: (now) => write(now, '1'),
    },
    { isDone: (now) => commandsOf(leaderOf(now)) > 0 },
    {
      isDone: (now) => runningIn(now).length < 3 && commandsOf(leaderOf(now)) > 2,
      action: (now) => {
        const [follower] = followers(now);
        const allRunning = runningIn(now).length === 3 && follower !== undefined;
        if (allRunning) return { do: 'kill', member: follower.name };
        return write(now, String(commandsOf(leaderOf(now)) + 1));
      },
    },
    {
      isDone: (now) => runningIn(now).length === 3 && allAgree(now),
      action: (now) => {
        const killed = all(now).find(({ process }) => process === 'down');
        return killed && { do: 'start', member: killed.name };
      },
    },
    end,
  ],
};

const safety: Tour = {
  session: { kind: 'raft', seed: 4, members: 5, actions: [] },
  steps: [
    leaderElected,
    {
      isDone: (now) => all(now).every(({ name }) => cutLinksOf(now, name) >= 2),
      action: (now) => leaderOf(now) && { do: 'split', sides: sidesAgainstLeader(now) },
    },
    {
      isDone: (now) => all(now).some((each) => hasUncommitted(each) && each.role === 'leader'),
      action: (now) => write(now, 'first'),
    },
    {
      // Some member has an uncommitted entry from an older term.
      isDone: (now) => {
        const term = leaderOf(now)?.term ?? 0;
        return all(now).some((each) => {
          return hasUncommitted(each) && (each.log.entries.at(-1)?.term ?? term) < term;
        });
      },
    },
    { isDone: (now) => commandsOf(leaderOf(now)) > 0, action: (now) => write(now, 'second') },
    {
      isDone: (now) => !isPartitioned(now) && allAgree(now),
      action: healPartition,
    },
    end,
  ],
};

const membership: Tour = {
  session: { kind: 'raft', seed: 3, members: 3, actions: [] },
  steps: [
    leaderElected,
    { isDone: (now) => now.members.size > 3, action: () => ({ do: 'add' }) },
    {
      isDone: (now) => {
        const voters = leaderOf(now)?.voters.length ?? 0;
        return voters > 3 && all(now).every(({ role }) => role !== undefined && role !== 'learner');
      },
    },
    {
      isDone: (now) => all(now).some(({ process }) => process === 'removed'),
      action: (now) => {
        const [follower] = followers(now);
        return follower && { do: 'remove', member: follower.name };
      },
    },
    end,
  ],
};

/** For each gossiped value, the share of the running members that know it. */
function reachOf(now: Moment): number[] {
  const running = runningIn(now);
  const counts = new Map<string, number>();
  for (const { heard } of running)
    for (const value of heard.keys()) counts.set(value, (counts.get(value) ?? 0) + 1);
  return [...counts.values()].map((count) => count / running.length);
}

const allKnowAll = (now: Moment): boolean => reachOf(now).every((share) => share === 1);

/** Gives a member a new value to gossip, unless one is still spreading. */
function broadcast(now: Moment): Act | undefined {
  const [first] = runningIn(now);
  if (first === undefined || !allKnowAll(now)) return undefined;
  return { do: 'write', member: first.name, key: 'news', value: unheardValue(now) };
}

const gossip: Tour = {
  session: { kind: 'gossip', seed: 1, members: 100, actions: [] },
  steps: [
    {
      isDone: (now) => reachOf(now).some((share) => share >= 0.08),
      action: broadcast,
    },
    { isDone: allKnowAll },
    {
      isDone: (now) => now.sides.length > 1,
      action: (now) => ({ do: 'split', sides: sidesOf([...now.members.keys()]) }),
    },
    {
      isDone: (now) => reachOf(now).some((share) => share > 0.4 && share < 1),
      action: broadcast,
    },
    {
      isDone: (now) => now.sides.length === 0 && allKnowAll(now),
      action: healPartition,
    },
    end,
  ],
};

export const tours: Readonly<Record<TourName, Tour>> = {
  election,
  replication,
  safety,
  membership,
  gossip,
};
