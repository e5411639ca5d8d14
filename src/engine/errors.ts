/** Errors shared by several engine components. */
import { QuorateError } from '../base/errors.ts';
import type { MemberId } from '../raft/entry.ts';
import type { GroupId } from './ids.ts';

/** The error that stops a member that was removed from the cluster. */
export function removedError(self: MemberId): QuorateError {
  return new QuorateError('removed-member', `member ${self} was removed from the cluster`);
}

/** The error that stops a member whose directory is not the one registered with the cluster. */
export function directoryError(self: MemberId): QuorateError {
  const text = `member ${self} is registered with a different data directory: remove it and add it again`;
  return new QuorateError('wrong-incarnation', text);
}

/** The error for requests to a deleted group. */
export function deletedError(id: GroupId): QuorateError {
  return new QuorateError('group-deleted', `group ${id} was deleted`);
}

/** The error for a sole voter that lost log entries: no peer can supply them. */
export function noPeers(): QuorateError {
  const message = 'part of the log is lost, and there are no other voters to repair it from';
  return new QuorateError('log-damaged', message);
}

/** Wraps an error without a code, such as one from an application's machine, as `peer-failed`. */
export function asCoded(error: Error): QuorateError {
  return error instanceof QuorateError
    ? error
    : new QuorateError('peer-failed', error.message, { cause: error });
}

/** The error for a leader call that reached a member that is not the leader. */
export function noLeaderError(group: GroupId, leader: MemberId): QuorateError {
  const text = `this member is not the leader of group ${group}`;
  return new QuorateError('no-leader', text, { details: { leader } });
}

/** The error for a replica of a store in a cluster of state machines, or the reverse. */
export function wrongKindError(found: 'store' | 'machines'): QuorateError {
  const [holds, opener, own] =
    found === 'store'
      ? ['a store', 'openStore()', 'state machines']
      : ['state machines', 'openMember()', 'the store'];
  const text = `this cluster holds ${holds}, so only ${opener} can use it: give ${own} another bucket or prefix, and another \`dataDir\``;
  return new QuorateError('wrong-cluster', text, { details: { found } });
}

const misfits: ReadonlySet<string> = new Set([
  'replica-diverged',
  'wrong-machine',
  'machine-too-old',
  'machine-too-new',
]);

/** Whether the error says that a machine's code does not fit its group's data. */
export function isMisfit(error: unknown): error is QuorateError {
  return error instanceof QuorateError && misfits.has(error.code);
}
