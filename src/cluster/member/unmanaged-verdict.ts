/** The answer while the leader runs without `cluster`: every replica joins and votes. */
import type { CoordinatorRequest, Verdict } from '../messages.ts';
import type { MemberControl } from './member-control.ts';

export function unmanagedVerdict(member: MemberControl, request: CoordinatorRequest): Verdict {
  const { clusterId, system } = member;
  const endpoints = system.members.map(({ name, address }) => ({ name, address }));
  if (request.type !== 'apply' || request.joins === 'never') return { clusterId, endpoints };
  const [name, fallback] = request.names;
  const admittedAs = endpoints.some((each) => each.name === name) ? fallback : name;
  return { clusterId, endpoints, admittedAs };
}
