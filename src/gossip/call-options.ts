/** Validates the options of agent calls before anything is sent. */

import { type NamesOf, readOptions, readValue, wrongValue } from '../base/known-options.ts';
import type { EventsOptions, JoinOptions, QueryOptions } from './api.ts';

export const eventsOptionNames: NamesOf<EventsOptions> = { name: 'text', signal: 'signal' };
export const joinOptionNames: NamesOf<JoinOptions> = {
  ignoreOldEvents: 'boolean',
  signal: 'signal',
};
const queryOptionNames: NamesOf<QueryOptions> = {
  filter: {
    names: (name, value) => readValue(name, typeof value === 'string' ? [value] : value, 'list'),
    tags: 'object',
  },
  timeoutMs: 'number',
  acknowledge: 'boolean',
  relayFactor: 'number',
  signal: 'signal',
};

/** @throws QuorateError `invalid-config` */
export function readQueryOptions(name: string, options: QueryOptions): QueryOptions {
  if (typeof name !== 'string') throw wrongValue('the name of a query', name, 'text');
  options = readOptions(options, queryOptionNames);
  const tags = options.filter?.tags ?? new Map();
  if (!(Symbol.iterator in Object(tags))) throw wrongValue('filter.tags', tags, 'a Map');
  return options;
}
