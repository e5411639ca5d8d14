/** Filters of Serf's agent RPC, which select the events of a stream and the members of a list. */
import { QuorateError } from '../../base/errors.ts';
import type { Pattern, Patterns } from '../../ports/patterns.ts';
import type { Member } from '../../swim/api.ts';
import type { AgentEvent } from '../events.ts';

const memberEvents = new Set([
  'member-join',
  'member-leave',
  'member-failed',
  'member-update',
  'member-reap',
]);

/**
 * Parses a stream's event filter: a comma-separated list of `*`, `member-join` and the other member
 * events, `user`, `query`, `user:NAME` or `query:NAME`. Returns undefined if a kind is unknown.
 */
export function eventFilter(kinds: string): ((event: AgentEvent) => boolean) | undefined {
  const wanted = new Set<string>();
  for (const part of kinds === '' ? ['*'] : kinds.split(',')) {
    const kind = part.trim();
    const base = kind.split(':', 1)[0]!;
    const named = base !== kind;
    const known =
      base === 'user' || base === 'query' || (!named && (kind === '*' || memberEvents.has(kind)));
    if (!known) return undefined;
    wanted.add(kind);
  }
  return (event) => {
    if (wanted.has('*')) return true;
    if (event.type === 'member') return wanted.has(`member-${event.change}`);
    const base = event.type === 'user-event' ? 'user' : 'query';
    return wanted.has(base) || wanted.has(`${base}:${event.name}`);
  };
}

/** The filter of `members-filtered`. Each regular expression must match the entire value. */
export interface MemberFilter {
  readonly tags: ReadonlyMap<string, string>;
  /** Empty matches any status. */
  readonly status: string;
  /** Empty matches any name. */
  readonly name: string;
}

/** Returns the matching members. Throws `invalid-config` for an invalid regular expression. */
export function filterMembers(
  members: readonly Member[],
  filter: MemberFilter,
  patterns: Patterns,
): Member[] {
  const whole = (expression: string): Pattern => {
    const pattern = patterns.compile(`^(?:${expression})$`);
    if (pattern !== undefined) return pattern;
    throw new QuorateError('invalid-config', `not a regular expression: ${expression}`);
  };
  const status = filter.status === '' ? undefined : whole(filter.status);
  const name = filter.name === '' ? undefined : whole(filter.name);
  const tags = [...filter.tags].map(([tag, expression]) => ({ tag, matcher: whole(expression) }));
  return members.filter(
    (member) =>
      (status === undefined || status.matches(member.status)) &&
      (name === undefined || name.matches(member.name)) &&
      tags.every(({ tag, matcher }) => matcher.matches(member.tags.get(tag) ?? '')),
  );
}
