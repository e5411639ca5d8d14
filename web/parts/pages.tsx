/** A live listing with Previous and Next buttons. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Paged } from '../../src/console/queue-protocol.ts';
import { useQuery } from '../state/query.ts';
import { words } from '../words/words.ts';
import { Notice } from './basics.tsx';

interface PagesProps<Item> {
  readonly call: string;
  /**
   * Request arguments. When they change, change the component's `key` to return to the first page.
   */
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly empty: string;
  readonly children: (items: readonly Item[]) => ComponentChildren;
}

export function Pages<Item>({ call, fields, empty, children }: PagesProps<Item>) {
  const text = words.value;
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const { value, problem } = useQuery<Paged<Item>>(call, { ...fields, cursor: cursors.at(-1) });
  const { items = [], next } = value ?? {};
  return (
    <>
      {problem !== undefined && <Notice kind="bad">{problem.message}</Notice>}
      {items.length > 0 && children(items)}
      {items.length === 0 && problem === undefined && (
        <p class="empty">{value === undefined ? text.loading : empty}</p>
      )}
      {(cursors.length > 0 || next !== undefined) && (
        <div class="tools">
          <button
            type="button"
            class="button"
            disabled={cursors.length === 0}
            onClick={() => setCursors(cursors.slice(0, -1))}
          >
            {text.previous}
          </button>
          <button
            type="button"
            class="button"
            disabled={next === undefined}
            onClick={() => setCursors([...cursors, next!])}
          >
            {text.next}
          </button>
        </div>
      )}
    </>
  );
}
