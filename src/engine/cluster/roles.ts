/** The system group's rules for assigned voters, which a self-managing cluster uses. */
import { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';

/** The assignment of votes. */
export interface Roles {
  /** The version of the assignment. It grows with each change. */
  readonly revision: number;
  /**
   * The voters' ids, ascending. If absent, every member votes, as in a cluster that does not manage
   * itself.
   */
  readonly voters?: readonly MemberId[];
  /**
   * The id of the store's record in the object-storage bucket. A change away from two voters must
   * be recorded there.
   */
  readonly store?: string;
  /** Members serve only under the cluster's lease in the bucket. */
  readonly isLeased?: true;
}

/** Both commands are rejected unless the current revision is `after`. */
export type RolesCommand =
  | ({ readonly type: 'assign-voters'; readonly after: number } & Omit<Roles, 'revision'> & {
        /**
         * With two voters: the one that failed, after the other took over. It is removed in the
         * same step.
         */
        readonly evicted?: MemberId;
      })
  | { readonly type: 'remove-standby'; readonly after: number; readonly id: MemberId };

/** @throws QuorateError `unsafe-change` */
export function checkRevision(roles: Roles | undefined, { after }: RolesCommand): void {
  if ((roles?.revision ?? 0) === after) return;
  throw new QuorateError('unsafe-change', 'the voters were reassigned at the same time');
}

/**
 * Rejects an action while the cluster has exactly two voters. Either may take over from the other,
 * so both must have all data, and only the coordinator may change that, through the bucket.
 * @throws QuorateError `unsafe-change`
 */
export function checkUnpaired(roles: Roles | undefined, action: string): void {
  if (roles?.voters?.length !== 2) return;
  const text = `cannot ${action} while a self-managing cluster has two voters: start a third replica first`;
  throw new QuorateError('unsafe-change', text);
}

/** The assignment after an operator has removed a member. @throws QuorateError `unsafe-change` */
export function rolesWithout(roles: Roles, id: MemberId): Roles {
  if (roles.voters?.includes(id) !== true) return roles;
  checkUnpaired(roles, 'remove a voter');
  if (roles.voters.length === 1)
    throw new QuorateError('unsafe-change', 'the last voter cannot be removed');
  const voters = roles.voters.filter((voter) => voter !== id);
  return { ...roles, revision: roles.revision + 1, voters };
}
