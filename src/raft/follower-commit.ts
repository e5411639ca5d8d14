/**
 * Lets a follower commit an entry one round trip before the leader would tell it. The leader announces
 * that the entry is on its own disk, and the follower commits it once it is on its disk too.
 *
 * Safety argument: the follower applies the leader's commit rule (§5.4.2) to the facts that the leader
 * would have on receiving its acknowledgement.
 * 1. The leader announces only what it has synced, to a voter that forms a quorum with it, and while no
 *    configuration change is pending. A later change follows the entry in the log, so it cannot take
 *    effect until the entry is committed.
 * 2. The follower commits only an entry of the leader's term that it has synced while in that term, and
 *    not while it recovers a lost log. So both stored the entry before they voted in a later term, and
 *    every later leader has it (§5.4.3).
 * 3. A client may see the entry before the leader knows that it is committed. So a read waits until
 *    everything announced before it began is committed; see `reads.ts`. That includes the read that
 *    ends a member's recovery. A later leader commits the entry before it serves any read.
 *
 * An announcement may be lost, repeated or late: the leader's commit index follows in any case.
 */
import type { Core } from './core.ts';
import type { MemberId, Position } from './entry.ts';

/** The last entry on the leader's own disk, once an entry of its term is committed. */
export function syncedIndex(core: Core): number {
  return core.progressOf(core.id)?.match ?? 0;
}

/** Returns the announcement for `member` to commit up to `wanted`, if one is safe and of any use. */
export function announce(core: Core, member: MemberId, wanted: number): Position | undefined {
  const { log, term } = core;
  const index = Math.min(wanted, syncedIndex(core));
  if (core.role !== 'leader' || index <= log.committed || !core.committedInTerm) return undefined;
  if (core.pendingChangeIndex > log.applied || !core.isQuorumWith(member)) return undefined;
  core.announcedIndex = Math.max(core.announcedIndex, index);
  return { term, index };
}

export function handleAnnouncement(core: Core, from: MemberId, { term, index }: Position): void {
  if (core.role !== 'follower' || term !== core.term || from !== core.leader) return;
  core.announcedIndex = Math.max(core.announcedIndex, index);
  commitAnnounced(core);
}

/** Call it when more of the log is durable. */
export function commitAnnounced(core: Core): void {
  const { log, announcedIndex } = core;
  if (announcedIndex <= log.committed || core.role !== 'follower') return;
  if (core.suspicion !== undefined || log.installing) return;
  const index = Math.min(announcedIndex, log.unstable.offset - 1);
  if (log.term(index) === core.term) log.commitTo(index);
}
