/** Drives the search of a queue, slice by slice and state by state, until a page of items is found. */
import { useEffect, useState } from 'preact/hooks';
import {
  type ItemSummary,
  pageItems,
  type QueueSummary,
  type SearchSlice,
} from '../../src/console/queue-protocol.ts';
import type { ItemFilter } from '../../src/operator/item-filter.ts';
import { type ItemState, itemStates } from '../../src/primitives/queue/lifecycle.ts';
import { goTo } from './route.ts';
import { call } from './server.ts';

export interface Search {
  readonly filter: ItemFilter;
  /** `paused` after a full page, Stop or a failure. */
  readonly phase: 'starting' | 'running' | 'paused' | 'ended';
  /** The states that are left. The cursor is within the first. */
  readonly states: readonly ItemState[];
  readonly cursor?: string | undefined;
  readonly scanned: number;
  readonly total: number;
  /** The current page of matches, and how many the earlier pages had. */
  readonly ids: readonly string[];
  readonly earlier: number;
  readonly problem?: unknown;
}

export function newSearch({ counts }: QueueSummary, filter: ItemFilter): Search {
  const total = itemStates.reduce((sum, state) => sum + counts[state], 0);
  // In the order in which items move, so that the scan still meets most of those that do.
  const states = [
    'delayed',
    'waiting',
    'running',
    'sleeping',
    'failed',
    'cancelled',
    'completed',
  ] as const;
  return { filter, phase: 'starting', states, scanned: 0, total, ids: [], earlier: 0 };
}

export function continued(search: Search): Search {
  const { ids, earlier } = search;
  const page = ids.length < pageItems ? {} : { ids: [], earlier: earlier + ids.length };
  return { ...search, ...page, phase: 'running', problem: undefined };
}

export function useSearch(queue: string) {
  const [search, setSearch] = useState<Search>();
  useEffect(() => {
    if (search?.phase !== 'starting' && search?.phase !== 'running') return;
    const stop = new AbortController();
    void (search.phase === 'starting' ? openExactId : scanSlice)(queue, search, stop.signal)
      .catch((problem: unknown): Search => ({ ...search, phase: 'paused', problem }))
      .then((next) => stop.signal.aborted || setSearch(next));
    return () => stop.abort();
  }, [search]);
  return [search, setSearch] as const;
}

/** An id needs no scan. */
async function openExactId(queue: string, search: Search, signal: AbortSignal): Promise<Search> {
  const { text = '' } = search.filter;
  const isId = (id: string): boolean => id !== '' && new TextEncoder().encode(id).length <= 1_024;
  const items = [text, text.trim()].filter(isId).map((id) => ({ id }));
  const [item] = await call<ItemSummary[]>('found-items', { queue, items }, signal);
  if (item !== undefined) goTo('queues', { queue, state: item.state, id: item.id });
  return { ...search, phase: 'running' };
}

async function scanSlice(queue: string, search: Search, signal: AbortSignal): Promise<Search> {
  const { filter, cursor } = search;
  const fields = {
    queue,
    ...filter,
    state: search.states[0],
    cursor,
    limit: pageItems - search.ids.length,
  };
  const slice = await call<SearchSlice>('search-items', fields, signal);
  const ids = [...new Set([...search.ids, ...slice.ids])];
  const states = search.states.slice(slice.next === undefined ? 1 : 0);
  const phase = states.length === 0 ? 'ended' : ids.length < pageItems ? 'running' : 'paused';
  return {
    ...search,
    phase,
    states,
    ids,
    cursor: slice.next,
    scanned: search.scanned + slice.scanned,
  };
}
