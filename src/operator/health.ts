/** Decides whether a cluster accepts writes, by trying one that changes nothing. */

import { type ErrorCode, QuorateError } from '../base/errors.ts';
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { TxnRequest } from '../mvcc/request.ts';
import { isMajority } from '../raft/quorum.ts';
import type { OperatedMember } from './operation.ts';

/** The result of `Operator.health`. */
export interface ClusterHealth {
  /** Whether the cluster accepts writes, its backup keeps up, and no member is quarantined or split from its peers. */
  readonly healthy: boolean;
  /** The reasons why the cluster is unhealthy. */
  readonly problems: readonly string[];
  readonly members: readonly OperatedMember[];
  /** Set if the members were opened with `cluster`, and have a leader. */
  readonly cluster?: ManagedStatus;
}

const key = new TextEncoder().encode('health');
const empty = new Uint8Array();

/**
 * A write that passes through the quota check and the log like any put, but changes nothing: its
 * condition, a negative version, never holds.
 */
const probe: TxnRequest = {
  type: 'txn',
  compare: [{ key, rangeEnd: empty, result: 'less', operand: { target: 'version', version: 0 } }],
  success: [
    {
      type: 'put',
      key,
      value: empty,
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  ],
  failure: [],
};

/**
 * Errors of the test write that say nothing about the cluster's health: the caller may not write,
 * the endpoint is a learner, or the members have no key-value store.
 */
const inconclusive: ReadonlySet<ErrorCode> = new Set([
  'permission-denied',
  'user-name-empty',
  'learner-unsupported',
  'unknown-command',
]);

export async function checkHealth(
  members: readonly OperatedMember[],
  transact: (request: TxnRequest) => Promise<unknown>,
): Promise<ClusterHealth> {
  const reported = new Set(members.flatMap(({ problems }) => problems));
  // One partitioned server does not make the cluster unavailable.
  reported.delete('etcdserver: no leader');
  const problems = [...reported];
  if (!members.some(({ leader }) => leader)) problems.push('there is no leader');
  try {
    if (problems.length === 0) await transact(probe);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    if (!inconclusive.has(error.code))
      problems.push(`a test write failed: ${reasonOf(error)} (${error.code})`);
    else if (!hasQuorum(members)) problems.push('a majority of the voters is unreachable');
  }
  return { healthy: problems.length === 0, problems, members };
}

/** A timeout says little without the reason of its last attempt. */
function reasonOf({ code, message, cause }: QuorateError): string {
  if (code !== 'timeout' || !(cause instanceof QuorateError)) return message;
  const reason = reasonOf(cause);
  return message.includes(reason) ? message : `${message}: ${reason}`;
}

function hasQuorum(members: readonly OperatedMember[]): boolean {
  const voters = members.filter(({ role }) => role === 'voter');
  return isMajority(voters, ({ reachable }) => reachable);
}
