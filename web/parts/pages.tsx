/** A live listing with its total, and Previous and Next buttons. */
import type { ComponentChildren } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import type { Listed, Paged } from '../../src/console/protocol.ts';
import { useQuery } from '../state/query.ts';
import type { Fields } from '../state/server.ts';
import { numberText, words } from '../words/words.ts';
import { QueryProblem } from './query-problem.tsx';

/** It returns to the first page when `fields` change. */
export function usePages<Page extends Paged<unknown>>(call: string, fields: Fields = {}) {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  useLayoutEffect(() => setCursors([]), [JSON.stringify(fields)]);
  const query = useQuery<Page>(call, { ...fields, cursor: cursors.at(-1) });
  const isPastEnd = cursors.length > 0 && query.value?.items.length === 0;
  useEffect(() => {
    if (isPastEnd) setCursors([]);
  }, [isPastEnd]);
  return { ...query, value: isPastEnd ? undefined : query.value, cursors, setCursors };
}

interface PagesProps<Item> {
  readonly pages: ReturnType<typeof usePages<Paged<Item>>>;
  readonly empty: string;
  readonly children: (items: readonly Item[]) => ComponentChildren;
}

export function Pages<Item>({ pages, empty, children }: PagesProps<Item>) {
  const text = words.value;
  const { value, problem, cursors, setCursors } = pages;
  const { items = [], next, total, totalIs } = value ?? {};
  // A disabled button would lose the keyboard's focus.
  const button = (label: string, to: readonly string[] | undefined) => (
    <button type="button" class="button" aria-disabled={!to} onClick={() => to && setCursors(to)}>
      {label}
    </button>
  );
  const isLoading = value === undefined && problem === undefined;
  return (
    <>
      <QueryProblem problem={problem} />
      {items.length > 0 && children(items)}
      {items.length === 0 && problem === undefined && (
        <p class="empty">{isLoading ? text.loading : empty}</p>
      )}
      {(cursors.length > 0 || next !== undefined) && (
        <div class="tools">
          {button(text.previous, cursors.length > 0 ? cursors.slice(0, -1) : undefined)}
          {button(text.next, next === undefined ? undefined : [...cursors, next])}
          <span class="soft">
            {text.page(cursors.length + 1)}
            {total !== undefined &&
              ` · ${text.ofTotal(numberText(items.length), boundText(total, totalIs))}`}
          </span>
        </div>
      )}
    </>
  );
}

/** Says how much of a list within a row is left out. */
export function Omitted({ list: { items, total, totalIs } }: { readonly list: Listed<unknown> }) {
  if (total <= items.length) return null;
  return <li class="soft">{words.value.andMore(boundText(total - items.length, totalIs))}</li>;
}

function boundText(count: number, bound: Paged<unknown>['totalIs']): string {
  return bound === undefined ? numberText(count) : words.value.bounds[bound](numberText(count));
}
