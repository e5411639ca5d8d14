/**
 * Decides which entries may leave the log's cache. Caching them for a follower that is disconnected or
 * far behind would fill the host's heap with small objects, so such a follower is served from disk.
 */
import type { Context } from './context.ts';
import type { Replica } from './group/replica.ts';

export const cachedLagEntriesMax = 10_000;

/** The highest index that this member has applied, and that no follower will need soon. */
export function releasableIndex(replica: Replica, { peers }: Pick<Context, 'peers'>): number {
  let index = replica.appliedIndex;
  if (replica.role !== 'leader') return index;
  const { log, membership } = replica.raft.core;
  // A follower from before the log's start needs a snapshot first.
  const nearIndex = Math.max(index - cachedLagEntriesMax, log.firstIndex() - 1);
  for (const { member, match } of membership.progress.values())
    if (match < index && match >= nearIndex && peers.isUp(member)) index = match;
  return index;
}
