/** Validates the options of agent calls before anything is sent. */

import { type NamesOf, wrongValue } from '../base/known-options.ts';
import { readOptions } from '../base/lenient-options.ts';
import type { QueryFilter } from '../swim/api.ts';
import type { EventsOptions, JoinOptions, QueryOptions } from './api.ts';

export const eventsOptionNames: NamesOf<EventsOptions> = { name: true, signal: 'signal' };
export const joinOptionNames: NamesOf<JoinOptions> = { ignoreOldEvents: true, signal: 'signal' };
const queryOptionNames: NamesOf<QueryOptions> = {
  filter: 'object',
  timeoutMs: 'number',
  acknowledge: true,
  relayFactor: 'number',
  signal: 'signal',
};
const filterNames: NamesOf<QueryFilter> = { names: 'list', tags: 'object' };

/** @throws QuorateError `invalid-config` */
export function readQueryOptions(name: string, options: QueryOptions): QueryOptions {
  if (typeof name !== 'string') throw wrongValue('the name of a query', name, 'text');
  options = readOptions(options, queryOptionNames);
  if (!options.filter) return options;
  // Ignoring malformed names would send the query to every member.
  const { names } = options.filter;
  const given = typeof names === 'string' ? { ...options.filter, names: [names] } : options.filter;
  const filter = readOptions(given, filterNames, ['names']);
  const tags = filter.tags ?? new Map();
  if (!(Symbol.iterator in Object(tags))) throw wrongValue('filter.tags', tags, 'a Map');
  return { ...options, filter };
}
