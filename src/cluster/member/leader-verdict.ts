/** Passes a request about roles to the leader. */
import { hasCode } from '../../base/has-code.ts';
import { lowLevelError } from '../../base/minimum-level.ts';
import type { CoordinatorRequest, Verdict } from '../messages.ts';
import { levelState } from '../upgrade/level-check.ts';
import type { MemberControl } from './member-control.ts';

/** Stops the member if the leader's rollback window holds the level below the minimum. */
export async function leaderVerdict(
  member: MemberControl,
  request: CoordinatorRequest,
  timeoutMs: number,
): Promise<Verdict> {
  let verdict: Verdict;
  try {
    verdict = await member.call(member.leader, { ...request, isForwarded: true }, timeoutMs);
  } catch (error) {
    if (!hasCode(error, 'unknown-command')) throw error;
    return unmanagedVerdict(member, request);
  }
  if (levelState(verdict) !== 'held') return verdict;
  const error = lowLevelError();
  member.stop(error);
  throw error;
}

/** The answer while the leader runs without `cluster`: every replica joins and votes. */
function unmanagedVerdict(member: MemberControl, request: CoordinatorRequest): Verdict {
  const { clusterId, system } = member;
  const endpoints = system.members.map(({ name, address }) => ({ name, address }));
  if (request.type !== 'apply' || request.joins === 'never') return { clusterId, endpoints };
  const [name, fallback] = request.names;
  const admittedAs = endpoints.some((each) => each.name === name) ? fallback : name;
  return { clusterId, endpoints, admittedAs };
}
