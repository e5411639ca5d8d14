/** Leader election (§5.2, §5.4.1; thesis §9.6): campaigning, voting and counting votes. */
import type { Core } from './core.ts';
import { NO_MEMBER, noPosition } from './entry.ts';
import type { Vote, VoteReply } from './message.ts';
import { jointVote } from './quorum.ts';
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate } from './roles.ts';
import { broadcastAppends } from './sending.ts';

/** Why an election starts. `timeout` also covers a `campaign` input from the host. */
export type Reason = 'timeout' | 'transfer';

/** Starts an election if this member is eligible to campaign. */
export function startElection(core: Core, reason: Reason): void {
  if (core.role === 'leader' || !core.promotable || hasUnappliedChange(core)) return;
  // Lease reads rely on no member helping to replace a leader that it has heard from recently.
  if (reason === 'timeout' && keepsLease(core)) return;
  if (core.settings.preVote && reason === 'timeout') campaign(core, 'pre-vote', reason);
  // A transfer skips the pre-vote, because the leader requested the election (thesis §9.6).
  else campaign(core, 'vote', reason);
}

/**
 * Configurations take effect when applied, so a member with a committed but unapplied change would
 * count the wrong quorum.
 */
function hasUnappliedChange(core: Core): boolean {
  const { log, settings } = core;
  let from = log.applied + 1;
  while (from <= log.committed) {
    const page = log.slice(from, log.committed + 1, settings.messageBytesMax);
    if (page === undefined) return true;
    if (page.some((entry) => entry.type === 'configuration')) return true;
    from += page.length;
  }
  return false;
}

function campaign(core: Core, type: 'pre-vote' | 'vote', reason: Reason): void {
  if (type === 'pre-vote') becomePreCandidate(core);
  else becomeCandidate(core);
  // A pre-vote requests the next term without incrementing the current one.
  const term = type === 'pre-vote' ? core.term + 1 : core.term;
  const last = core.log.last();
  const transfer = reason === 'transfer';
  for (const voter of votersAscending(core)) {
    if (voter === core.id)
      replyToVote(core, { type, from: core.id, term, incarnation: core.incarnation }, true);
    else {
      core.send({
        type,
        from: core.id,
        to: voter,
        term,
        lastIndex: last.index,
        lastTerm: last.term,
        transfer,
        priority: core.settings.priority,
        incarnation: core.incarnation,
      });
    }
  }
}

function votersAscending(core: Core): number[] {
  const { voters, votersOutgoing } = core.configuration;
  return [...new Set([...voters, ...votersOutgoing])].sort((a, b) => a - b);
}

/**
 * Grants a vote if:
 * 1. it repeats an earlier vote, or this term has no vote and no known leader, or the request is a
 *    pre-vote for a later term (§5.2);
 * 2. the candidate's log is at least as up to date as this member's (§5.4.1); and
 * 3. this member does not outrank the candidate and has not lost log entries.
 *
 * Learners vote too, because they may not know yet that they have been promoted.
 */
export function handleVote(core: Core, request: Vote): void {
  const free =
    core.vote === request.from ||
    (core.vote === NO_MEMBER && core.leader === NO_MEMBER) ||
    (request.type === 'pre-vote' && request.term > core.term);
  const upToDate = core.log.isUpToDate({ term: request.lastTerm, index: request.lastIndex });
  const trusted = core.suspicion === undefined;
  const granted = free && upToDate && trusted && !outranks(core, request);
  // A pre-vote is not binding. If it reset the timer, repeated pre-votes would keep other members
  // from campaigning.
  if (granted && request.type === 'vote') {
    core.electionElapsedTicks = 0;
    core.vote = request.from;
  }
  replyToVote(core, request, granted);
}

/** Whether this member's priority overrides a candidate whose log is at least as up to date. */
function outranks(core: Core, request: Vote): boolean {
  const last = core.log.last();
  // Priority applies only to equal logs. With an older log this member could not win, so rejecting
  // would only block the election.
  const equal = request.lastIndex === last.index && request.lastTerm === last.term;
  const above = core.settings.priority > request.priority;
  return equal && above && !request.transfer && core.promotable;
}

/** A grant carries the requested term. A rejection carries ours, which may be later. */
function replyToVote(
  core: Core,
  request: Pick<Vote, 'type' | 'from' | 'term' | 'incarnation'>,
  granted: boolean,
): void {
  core.sendAfterAppend({
    type: request.type === 'vote' ? 'vote-reply' : 'pre-vote-reply',
    from: core.id,
    to: request.from,
    term: granted ? request.term : core.term,
    granted,
    incarnation: request.incarnation,
    commit: granted ? noPosition : core.log.committedPosition(),
  });
}

/**
 * Rejects a vote request from an earlier term. If it were ignored, the candidate would never learn
 * the current term and could not win an election.
 */
export function rejectLateVote(core: Core, request: Vote): void {
  replyToVote(core, request, false);
}

/** Counts a vote. Pre-vote replies do not count in the real election. */
export function handleVoteReply(core: Core, reply: VoteReply): void {
  if (reply.incarnation !== core.incarnation) return;
  if ((reply.type === 'pre-vote-reply') !== (core.role === 'pre-candidate')) return;
  if (learnsCommit(core, reply) && hasUnappliedChange(core)) {
    // The voters may have changed: apply the change first, then campaign again.
    return becomeFollower(core, core.term, NO_MEMBER);
  }
  if (!core.votes.has(reply.from)) core.votes.set(reply.from, reply.granted);
  const { voters, votersOutgoing } = core.configuration;
  const result = jointVote(voters, votersOutgoing, (voter) => core.votes.get(voter));
  if (result === 'lost') becomeFollower(core, core.term, NO_MEMBER);
  if (result !== 'won') return;
  if (core.role === 'pre-candidate') return campaign(core, 'vote', 'timeout');
  // The quorum must include the candidate's own vote, which counts only once durable. Otherwise a
  // leader could crash, forget its vote, and let another member lead the same term with a different
  // log.
  if (core.votes.get(core.id) !== true) return;
  becomeLeader(core);
  broadcastAppends(core);
}

/**
 * Advances a candidate's commit index from a vote rejection, and returns whether it moved.
 * Otherwise a leader that removes itself and then goes silent could strand the others: they have
 * the removal entry but do not know that it is committed, so they still need the vote of a member
 * whose uncommitted entries make its log longer. This is safe by log matching (§5.3).
 */
function learnsCommit({ log }: Core, { commit, granted }: VoteReply): boolean {
  if (granted || commit.index <= log.committed || !log.matches(commit)) return false;
  log.commitTo(commit.index);
  return true;
}

/**
 * Vote stickiness (§6.2): a member that heard from a leader within the minimum election timeout
 * grants no votes, so a partitioned or removed member cannot depose a healthy leader.
 */
export function hasRecentLeader(core: Core): boolean {
  const { settings } = core;
  if (!settings.checkQuorum) return false;
  if (keepsLease(core)) return true;
  return core.leader !== NO_MEMBER && core.electionElapsedTicks < settings.electionTicks;
}

/**
 * The guarantee behind lease reads (§6.4.1): no votes for one election timeout after leader
 * contact. It holds across term changes, because a later term may have reached this member but not
 * the leader, whose lease is still valid.
 */
export function keepsLease({ lease, settings, ticksSinceLeader }: Core): boolean {
  return lease.inUse && ticksSinceLeader < settings.electionTicks;
}
