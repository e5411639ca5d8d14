/** Query filters on member names and tags. All conditions must match. */
import type { Patterns } from '../ports/patterns.ts';
import type { QueryFilter } from './api.ts';
import type { WireFilter } from './wire/serf-messages.ts';

/** Converts a query filter to its wire form. */
export function filtersOf(filter: QueryFilter | undefined): WireFilter[] {
  const filters: WireFilter[] = [];
  if (filter?.names !== undefined) filters.push({ kind: 'names', names: filter.names });
  for (const [tag, expression] of filter?.tags ?? []) {
    filters.push({ kind: 'tag', tag, expression });
  }
  return filters;
}

/** Whether a member with this name and these tags matches. An invalid filter matches no member. */
export function isMeant(
  filters: readonly WireFilter[],
  { name, tags }: { readonly name: string; readonly tags: ReadonlyMap<string, string> },
  patterns: Patterns,
): boolean {
  return filters.every((filter) => {
    if (filter.kind === 'names') return filter.names.includes(name);
    if (filter.kind === 'unknown') return false;
    return patterns.compile(filter.expression)?.matches(tags.get(filter.tag) ?? '') ?? false;
  });
}
