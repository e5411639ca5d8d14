/** Stops a member whose directory has gone back in time, before it serves or replaces the newer backup. */
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { continuity, isRewound, localGroup } from '../../member/archive/local-log.ts';
import { Objects } from '../../member/archive/objects.ts';
import type { SegmentHead, Track } from '../../member/archive/segment.ts';
import type { Member } from '../../member/member.ts';
import type { OpenedBucket } from '../../ports/bucket.ts';
import type { BucketAccess } from '../record/bucket-access.ts';
import { runRestore } from '../replica/notices.ts';

/** @param head read before the member caught up, so that the member must have all of it */
export async function stopIfOlder(
  member: Member,
  access: BucketAccess,
  head: SegmentHead,
): Promise<void> {
  const host = { member, objects: new Objects(access.archive('any', [])) };
  const { clusterId, system } = member.engine;
  const lacks = async (track: Track): Promise<boolean> => {
    const record = system.state.groups.find(({ id }) => id === track.groupId);
    const group = record && localGroup(member, record);
    if (group === undefined || track.clusterId !== clusterId) return false;
    const found = await continuity(host, group, track).catch((error: unknown) => {
      if (!hasCode(error, 'changes-compacted')) throw error;
      return 'continues' as const;
    });
    return found === 'behind' || isRewound(member, group, track, found);
  };
  const isSucceeded =
    ![0, clusterId].includes(head.clusterId) && head.formerClusters.includes(clusterId);
  if (!isSucceeded && !(await Promise.all(head.tracks.map(lacks))).includes(true)) return;
  const error = olderDirectoryError(access.opened);
  member.stop(error);
  throw error;
}

export function olderDirectoryError(opened: OpenedBucket): QuorateError {
  const text = `the data directory is older than the backup in ${opened.location}, as a volume snapshot would be, so this replica has stopped: start it with an empty directory. If no other replica is running, also ${runRestore(opened)}`;
  return new QuorateError('wrong-cluster', text, { details: { setting: 'dataDir' } });
}
