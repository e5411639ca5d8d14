/**
 * Moves a group to the voters that the system group has assigned, in a self-managing cluster. All
 * other members are learners. Voters are swapped in one joint change, so a dead voter and its
 * successor never count towards the same majority.
 */
import { isJoint } from '../../raft/change.ts';
import type { ChangeStep, ConfigurationState } from '../../raft/configuration.ts';
import { emptyBytes, type MemberId } from '../../raft/entry.ts';
import { isMajority } from '../../raft/quorum.ts';
import type { Status } from '../../raft/status.ts';
import { bestSuccessor, type Links } from '../group/transfers.ts';
import { caughtUp, type Step } from './reconcile.ts';

/** The desired membership. */
export interface Assignment {
  readonly members: ReadonlySet<MemberId>;
  readonly voters: readonly MemberId[];
}

/** Whether the assigned voters vote, and no former member is left. Learners may be missing. */
export function hasAssignedVoters(
  configuration: ConfigurationState,
  { members, voters }: Assignment,
): boolean {
  return (
    !isJoint(configuration) &&
    configuration.voters.length === voters.length &&
    voters.every((voter) => configuration.voters.includes(voter)) &&
    configuration.learners.every((learner) => members.has(learner))
  );
}

/**
 * Returns the next step, or undefined if none is needed or possible now.
 * @param status the leader's status
 * @param bytesAt the size of the leader's entry at an index
 */
export function nextAssignedStep(
  status: Status,
  assignment: Assignment,
  links: Links,
  bytesAt: (index: number) => number,
): Step | undefined {
  const { configuration, transferTarget } = status;
  if (isJoint(configuration) || transferTarget !== 0) return undefined;
  const step = voterStep(status, assignment, links, bytesAt);
  if (step !== undefined) return step;
  const { voters, learners } = configuration;
  for (const member of assignment.members) {
    if (!voters.includes(member) && !learners.includes(member))
      return change([{ type: 'add-learner', member }]);
  }
  const former = learners.find((member) => !assignment.members.has(member));
  return former === undefined ? undefined : change([{ type: 'remove-member', member: former }]);
}

function voterStep(
  status: Status,
  { members, voters: assigned }: Assignment,
  links: Links,
  bytesAt: (index: number) => number,
): Step | undefined {
  const { id: self, configuration } = status;
  let next = assigned;
  if (!assigned.includes(self)) {
    const target = bestSuccessor(status, { isUp: (id) => assigned.includes(id) && links.isUp(id) });
    if (target !== undefined) return { type: 'transfer', target };
    // Leadership can only pass to a voter, so the leader stays a voter until an assigned one can
    // take over.
    next = [self, ...(assigned.length < 3 ? assigned : assigned.slice(1))];
  }
  const added = next.filter((id) => !configuration.voters.includes(id));
  const dropped = configuration.voters.filter((id) => !next.includes(id));
  if (added.length + dropped.length === 0) return undefined;
  if (!added.every((id) => links.isUp(id) && caughtUp(status, id, bytesAt))) return undefined;
  if (!isMajority(next, (id) => id === self || links.isUp(id))) return undefined;
  return change([
    ...added.map((member): ChangeStep => ({ type: 'add-voter', member })),
    ...dropped.map(
      (member): ChangeStep => ({
        type: members.has(member) ? 'add-learner' : 'remove-member',
        member,
      }),
    ),
  ]);
}

function change(steps: readonly ChangeStep[]): Step {
  return { type: 'change', change: { transition: 'auto', steps, context: emptyBytes } };
}
