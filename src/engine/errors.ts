/** Errors shared by several engine components. */
import { QuorateError } from '../base/errors.ts';
import type { MemberId } from '../raft/entry.ts';
import type { GroupId } from './ids.ts';

/** Why a member ends that the cluster has let go. */
export function removedError(self: MemberId): QuorateError {
  return new QuorateError('removed-member', `member ${self} was removed from the cluster`);
}

/** Why a member ends whose directory is not the one that the cluster knows. */
export function directoryError(self: MemberId): QuorateError {
  const text = `member ${self} is registered with a different data directory: remove it and add it again`;
  return new QuorateError('wrong-incarnation', text);
}

/** Why a group answers nothing any more. */
export function deletedError(id: GroupId): QuorateError {
  return new QuorateError('group-deleted', `group ${id} was deleted`);
}

/** What a member without others is refused with: nobody has what it lost. */
export function noPeers(): QuorateError {
  const message = 'part of the log is lost, and there are no other voters to repair it from';
  return new QuorateError('log-damaged', message);
}

/** What another program's machine threw, as an error with a code. */
export function asCoded(error: Error): QuorateError {
  return error instanceof QuorateError
    ? error
    : new QuorateError('peer-failed', error.message, { cause: error });
}

/** Why a question for a group's leader is not answered here. */
export function noLeaderError(group: GroupId, leader: MemberId): QuorateError {
  const text = `this member is not the leader of group ${group}`;
  return new QuorateError('no-leader', text, { details: { leader } });
}
