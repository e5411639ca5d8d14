/** Log replication (§5.3): handles appends on followers and their responses on the leader. */
import type { Core } from './core.ts';
import { advanceCommit } from './leader-log.ts';
import type { Append, AppendReply } from './message.ts';
import type { Progress } from './progress.ts';
import { confirmPostponed } from './reads.ts';
import { broadcastAppends, sendAppend, sendAppends, sendTimeoutNow } from './sending.ts';

/** Handles an append on a follower. */
export function handleAppend(core: Core, append: Append): void {
  const { log } = core;
  const { previousIndex, previousTerm, entries } = append;
  // A stale append that starts before the commit index: report the commit index to the leader.
  if (previousIndex < log.committed) return acceptUpTo(core, append.from, log.committed);
  if (!log.appendAfter({ index: previousIndex, term: previousTerm }, entries)) {
    return reject(core, append);
  }
  // Commit only what this append verified: later entries may come from another leader.
  const verified = previousIndex + entries.length;
  log.commitTo(Math.min(append.commit, verified));
  acceptUpTo(core, append.from, verified);
}

/** Acknowledges everything up to `index`, once it is durable. */
export function acceptUpTo(core: Core, leader: number, index: number): void {
  core.sendAfterAppend({
    type: 'append-reply',
    from: core.id,
    to: leader,
    term: core.term,
    index,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  });
}

/**
 * Rejects an append with a hint: the last index, at or before the probe, whose term does not exceed
 * the probe's term. The leader's entries up to the probe have no higher term.
 */
function reject(core: Core, append: Append): void {
  const { log } = core;
  const end = Math.min(append.previousIndex, log.lastIndex());
  const hint = log.possibleMatch(end, append.previousTerm);
  core.sendAfterAppend({
    type: 'append-reply',
    from: core.id,
    to: append.from,
    term: core.term,
    index: append.previousIndex,
    rejected: true,
    hintIndex: hint.index,
    hintTerm: hint.term,
  });
}

/** Replies to a leader of an earlier term, so that it learns the current term and steps down. */
export function replyToDeposedLeader(core: Core, leader: number): void {
  acceptUpTo(core, leader, 0);
}

/** Handles an append response on the leader. */
export function handleAppendReply(core: Core, reply: AppendReply, from: Progress): void {
  from.active = true;
  if (reply.rejected) handleRejection(core, reply, from);
  else handleAcceptance(core, reply.index, from);
}

function handleRejection(core: Core, reply: AppendReply, from: Progress): void {
  // Skip the leader's entries whose term exceeds the hint's term: they cannot match.
  const hint =
    reply.hintTerm > 0
      ? core.log.possibleMatch(reply.hintIndex, reply.hintTerm).index
      : reply.hintIndex;
  if (!from.retreat(reply.index, hint)) return;
  if (from.state === 'replicate') from.becomeProbe();
  sendAppend(core, from, { evenIfEmpty: true });
}

function handleAcceptance(core: Core, index: number, from: Progress): void {
  // Probing an up-to-date member does not advance `match`, but must end the probe state.
  const answersProbe = from.state === 'probe' && from.match === index;
  if (!from.advance(index) && !answersProbe) return;
  if (from.state === 'probe') {
    from.becomeReplicate();
  } else if (from.state === 'snapshot') {
    // Resume replication if our log continues from the follower's match index, even if that is not
    // the index of the snapshot that we sent.
    if (from.match + 1 >= core.log.firstIndex()) from.becomeReplicate();
  } else {
    from.inflights.release(index);
  }
  const toOther = from.member !== core.id;
  if (advanceCommit(core)) {
    confirmPostponed(core);
    broadcastAppends(core);
  } else if (toOther && from.canBumpCommit(core.log.committed)) {
    sendAppend(core, from, { evenIfEmpty: true });
  }
  if (!toOther) return;
  sendAppends(core, from);
  if (core.transferTarget === from.member && from.match === core.log.lastIndex()) {
    sendTimeoutNow(core, from.member);
  }
}
