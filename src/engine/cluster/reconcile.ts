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

/** The next step towards `wanted`; undefined where none is needed or possible now. */
export type Step =
  | { readonly type: 'change'; readonly change: ConfigurationChange }
  | { readonly type: 'transfer'; readonly target: MemberId };

/** How far a learner may lag behind the last index and still count as caught up. */
const PROMOTE_LAG_ENTRIES_MAX = 1000;

/** What the members shall be. */
export interface Wanted {
  readonly members: ReadonlySet<MemberId>;
  /** Those among them that are not to vote yet. */
  readonly learners: ReadonlySet<MemberId>;
}

/** Whether the members vote and nobody else takes part, as nearly always: then there is no step. */
export function allVote({ voters, learners }: ConfigurationState, { members }: Wanted): boolean {
  if (learners.length > 0 || voters.length !== members.size) return false;
  return voters.every((voter) => members.has(voter));
}

/** @param status a leader's */
export function nextStep(
  status: Status,
  { members: wanted, learners: staying }: Wanted,
  links: Links,
): Step | undefined {
  const { configuration, transferTarget } = status;
  // A joint configuration is left by its leader; a transfer ends by itself.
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
    if (mayVote && caughtUp(status, learner)) return change('add-voter', learner);
  }
  for (const member of [...learners, ...voters]) {
    if (wanted.has(member)) continue;
    if (member !== status.id) return change('remove-member', member);
    // The leader itself is to go: the best of those who stay takes over and goes on.
    const staysHere = (each: MemberId): boolean => wanted.has(each) && links.isUp(each);
    const target = bestSuccessor(status, { isUp: staysHere });
    return target === undefined ? undefined : { type: 'transfer', target };
  }
  return undefined;
}

function caughtUp({ progress, lastIndex }: Status, learner: MemberId): boolean {
  const known = progress.find(({ member }) => member === learner);
  if (known === undefined || !known.active || known.state !== 'replicate') return false;
  return known.match + PROMOTE_LAG_ENTRIES_MAX >= lastIndex;
}

function change(type: 'add-learner' | 'add-voter' | 'remove-member', member: MemberId): Step {
  const steps = [{ type, member }];
  return { type: 'change', change: { transition: 'auto', steps, context: emptyBytes } };
}
