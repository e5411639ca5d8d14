/**
 * Each group's leader reconciles its configuration with the system group's membership, one safe
 * step at a time.
 *
 * A new member starts as a learner and votes only after catching up, so it never delays a quorum.
 * One added as a learner also waits for promotion. Departing members that are unreachable are
 * removed first, because they only make a quorum harder to reach; live ones stay until their
 * successor votes. A departing leader transfers leadership first. Each step is an ordinary
 * configuration change and must be applied before the next starts.
 */
import { isJoint } from '../../raft/change.ts';
import type { ConfigurationChange, ConfigurationState } from '../../raft/configuration.ts';
import { emptyBytes, type MemberId } from '../../raft/entry.ts';
import type { Status } from '../../raft/status.ts';
import { bestSuccessor, type Links } from '../group/transfers.ts';

/** One step towards the desired configuration. */
export type Step =
  | { readonly type: 'change'; readonly change: ConfigurationChange }
  | { readonly type: 'transfer'; readonly target: MemberId };

/** How far a learner may lag behind the last index and still count as caught up. */
const PROMOTE_LAG_ENTRIES_MAX = 1000;
/**
 * How many committed bytes a learner may lack. Once it votes, writes may have to wait until it has
 * them.
 */
const PROMOTE_LAG_BYTES_MAX = 4 * 2 ** 20;

/** The desired membership. */
export interface Wanted {
  readonly members: ReadonlySet<MemberId>;
  /** The members that must not vote yet. */
  readonly learners: ReadonlySet<MemberId>;
}

/** Whether the configuration is exactly the members, all voting. This usual case needs no step. */
export function allVote({ voters, learners }: ConfigurationState, { members }: Wanted): boolean {
  if (learners.length > 0 || voters.length !== members.size) return false;
  return voters.every((voter) => members.has(voter));
}

/**
 * Returns the next step, or undefined if none is needed or possible now.
 * @param status the leader's status
 * @param bytesAt the size of the leader's entry at an index
 */
export function nextStep(
  status: Status,
  { members: wanted, learners: staying }: Wanted,
  links: Links,
  bytesAt: (index: number) => number,
): Step | undefined {
  const { configuration, transferTarget } = status;
  // The leader leaves a joint configuration automatically, and a transfer ends by itself.
  if (isJoint(configuration) || transferTarget !== 0) return undefined;
  const { voters, learners } = configuration;
  const gone = status.progress.find(({ member, active }) => {
    return !active && !wanted.has(member) && member !== status.id;
  });
  if (gone !== undefined) return change('remove-member', gone.member);
  for (const member of wanted) {
    if (!voters.includes(member) && !learners.includes(member)) {
      return change('add-learner', member);
    }
  }
  for (const learner of learners) {
    const mayVote = wanted.has(learner) && !staying.has(learner);
    if (mayVote && caughtUp(status, learner, bytesAt)) return change('add-voter', learner);
  }
  for (const member of [...learners, ...voters]) {
    if (wanted.has(member)) continue;
    if (member !== status.id) return change('remove-member', member);
    // The leader itself is leaving: transfer to the best remaining voter, which then removes it.
    const staysHere = (each: MemberId): boolean => wanted.has(each) && links.isUp(each);
    const target = bestSuccessor(status, { isUp: staysHere });
    return target === undefined ? undefined : { type: 'transfer', target };
  }
  return undefined;
}

/** Whether a learner is close enough to the leader to vote. */
export function caughtUp(
  { progress, lastIndex, commit }: Status,
  learner: MemberId,
  bytesAt: (index: number) => number,
): boolean {
  const known = progress.find(({ member }) => member === learner);
  if (known === undefined || !known.active || known.state !== 'replicate') return false;
  if (known.match + PROMOTE_LAG_ENTRIES_MAX < lastIndex) return false;
  let lagBytes = 0;
  for (let index = known.match + 1; index <= commit; index++) lagBytes += bytesAt(index);
  return lagBytes <= PROMOTE_LAG_BYTES_MAX;
}

function change(type: 'add-learner' | 'add-voter' | 'remove-member', member: MemberId): Step {
  const steps = [{ type, member }];
  return { type: 'change', change: { transition: 'auto', steps, context: emptyBytes } };
}
