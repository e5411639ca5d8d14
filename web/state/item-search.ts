/** Drives the search of a queue, slice by slice and state by state, until a page of items is found. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import {
  type ItemSummary,
  pageItems,
  type QueueSummary,
  type SearchSlice,
} from '../../src/console/queue-protocol.ts';
import type { ItemFilter } from '../../src/operator/item-filter.ts';
import { type ItemState, itemStates } from '../../src/primitives/queue/lifecycle.ts';
import { goTo, route } from './route.ts';
import { call } from './server.ts';

export interface Search {
  readonly filter: ItemFilter;
  /** `starting` opens the item whose id is the text. `paused` follows a full page, Stop or a failure. */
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

/** The search form's fields, as they are typed. The URL holds them, so that a reload keeps the search. */
export type SearchFields = Readonly<Partial<Record<'search' | 'since' | 'until', string>>>;

export function searchFieldsIn(
  source: URLSearchParams | FormData = route.value.details,
): SearchFields {
  const entries = ['search', 'since', 'until'].map((name) => [name, source.get(name)]);
  return Object.fromEntries(entries.filter(([, value]) => value));
}

function newSearch({ counts }: QueueSummary, phase: Search['phase']): Search | undefined {
  const fields = searchFieldsIn();
  if (Object.keys(fields).length === 0) return undefined;
  const timeOf = (typed = '') => Date.parse(typed) || undefined;
  const filter = {
    text: fields.search ?? '',
    sinceMs: timeOf(fields.since),
    untilMs: timeOf(fields.until),
  };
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
  return { filter, phase, states, scanned: 0, total, ids: [], earlier: 0 };
}

/** Runs the search that the URL names. */
export function useSearch(summary: QueueSummary) {
  const queue = summary.name;
  const [search, setSearch] = useState<Search>();
  const isSubmitted = useRef(false);
  const restart = (): void => {
    // A link, a reload and Back stay at the item that the URL names.
    const mayOpen = isSubmitted.current || !route.value.details.has('id');
    isSubmitted.current = false;
    setSearch(newSearch(summary, mayOpen ? 'starting' : 'running'));
  };
  /** @param place the other parameters of the URL */
  const submit = (fields: SearchFields, place: Readonly<Record<string, string>>): void => {
    isSubmitted.current = true;
    if (JSON.stringify(fields) === JSON.stringify(searchFieldsIn())) restart();
    else goTo('queues', { ...place, ...fields });
  };
  useLayoutEffect(restart, [JSON.stringify(searchFieldsIn())]);
  useEffect(() => {
    if (search?.phase !== 'starting' && search?.phase !== 'running') return;
    const stop = new AbortController();
    void (search.phase === 'starting' ? openExactId : scanSlice)(queue, search, stop.signal)
      .catch((problem: unknown): Search => ({ ...search, phase: 'paused', problem }))
      .then((next) => stop.signal.aborted || setSearch(next));
    return () => stop.abort();
  }, [search]);
  return { search, setSearch, submit };
}

/** An id needs no scan. */
async function openExactId(queue: string, search: Search, signal: AbortSignal): Promise<Search> {
  const { text = '' } = search.filter;
  const isId = (id: string): boolean => id !== '' && new TextEncoder().encode(id).length <= 1_024;
  const items = [text, text.trim()].filter(isId).map((id) => ({ id }));
  const [item] = await call<ItemSummary[]>('found-items', { queue, items }, signal);
  if (item !== undefined && !signal.aborted)
    goTo('queues', { queue, state: item.state, id: item.id, ...searchFieldsIn() });
  return { ...search, phase: 'running' };
}

async function scanSlice(queue: string, search: Search, signal: AbortSignal): Promise<Search> {
  const { filter, cursor } = search;
  const isFull = search.ids.length >= pageItems;
  const fields = {
    queue,
    ...filter,
    state: search.states[0],
    cursor,
    limit: isFull ? pageItems : pageItems - search.ids.length,
  };
  const slice = await call<SearchSlice>('search-items', fields, signal);
  // A full page stays until there is a match for the next one.
  const turnsPage = isFull && slice.ids.length > 0;
  const ids = [...new Set([...(turnsPage ? [] : search.ids), ...slice.ids])];
  const goesOn = ids.length < pageItems || slice.ids.length === 0;
  const states = search.states.slice(slice.next === undefined ? 1 : 0);
  const phase = states.length === 0 ? 'ended' : goesOn ? 'running' : 'paused';
  return {
    ...search,
    phase,
    states,
    ids,
    earlier: search.earlier + (turnsPage ? search.ids.length : 0),
    cursor: slice.next,
    scanned: search.scanned + slice.scanned,
  };
}
