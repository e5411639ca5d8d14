/**
 * Tells a follower that waits for an entry as soon as the leader has synced it; see
 * raft/follower-commit.ts. Only a member with the feature `follower-commit` asks for that.
 */
import type { MemberId } from '../raft/entry.ts';
import { announce, syncedIndex } from '../raft/follower-commit.ts';
import { callKinds, encodeAnnouncement } from './call-kinds.ts';
import type { Context } from './context.ts';
import type { Replica } from './group/replica.ts';

/** Call it at the end of a turn, after the turn's proposals are appended. */
export function sendAnnouncements(context: Context, replica: Replica): void {
  const { id: group, awaited } = replica;
  const { core } = replica.raft;
  const synced = syncedIndex(core);
  const due = new Map<MemberId, number>();
  replica.awaited = [];
  if (core.role !== 'leader') return;
  for (const entry of awaited) {
    entry.index ||= core.log.lastIndex();
    // The followers can form a quorum while this member's disk is stalled.
    if (entry.index <= core.log.committed) continue;
    if (entry.index > synced) replica.awaited.push(entry);
    else due.set(entry.member, Math.max(entry.index, due.get(entry.member) ?? 0));
  }
  for (const [member, index] of due) {
    const position = announce(core, member, index);
    if (position === undefined) continue;
    context.call(member, callKinds.announce, encodeAnnouncement(group, position), (result) => {
      if (!result.ok)
        context.logLine('debug', { group, err: result.error }, 'announcing a synced entry failed');
    });
  }
}
