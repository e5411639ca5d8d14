/** The form that searches a queue, and the search's progress and results. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { ItemSummary } from '../../../src/console/queue-protocol.ts';
import { Notice } from '../../parts/basics.tsx';
import { QueryProblem } from '../../parts/query-problem.tsx';
import { type Search, type SearchFields, searchFieldsIn } from '../../state/item-search.ts';
import { useQuery } from '../../state/query.ts';
import { problemText } from '../../words/problems.ts';
import { numberText, words } from '../../words/words.ts';
import { ItemRows } from './item-rows.tsx';

export function SearchForm({ start }: { readonly start: (fields: SearchFields) => void }) {
  const text = words.value.search;
  const fields = searchFieldsIn();
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current!.reset(), [JSON.stringify(fields)]);
  const submit = (event: Event): void => {
    event.preventDefault();
    start(searchFieldsIn(new FormData(form.current!)));
  };
  const time = (name: 'since' | 'until') => (
    <label class="field">
      <span class="label">{text[name]}</span>
      <input class="input" type="datetime-local" name={name} defaultValue={fields[name] ?? ''} />
    </label>
  );
  return (
    <form ref={form} class="search" onSubmit={submit}>
      <label class="field">
        <span class="label">{text.label}</span>
        <input
          class="input"
          type="search"
          name="search"
          defaultValue={fields.search ?? ''}
          autocomplete="off"
          placeholder={text.hint}
        />
      </label>
      {time('since')}
      {time('until')}
      <button type="submit" class="button">
        {text.start}
      </button>
    </form>
  );
}

interface ResultsProps {
  readonly queue: string;
  readonly search: Search;
  readonly setSearch: (search: Search) => void;
  readonly close: () => void;
}

export function SearchResults({ queue, search, setSearch, close }: ResultsProps) {
  const text = words.value.search;
  const { phase, ids, earlier, scanned } = search;
  const total = phase === 'ended' ? scanned : Math.max(scanned, search.total);
  const { value, problem } = useQuery<ItemSummary[]>('found-items', {
    queue,
    items: ids.map((id) => ({ id })),
  });
  // The rows, and their selection, stay while further matches load.
  const shown = useRef(value);
  shown.current = ids.length === 0 || problem ? undefined : (value ?? shown.current);
  const items = shown.current;
  const toggle = (): void =>
    setSearch({ ...search, phase: phase === 'paused' ? 'running' : 'paused', problem: undefined });
  return (
    <>
      <div class="tools">
        <progress aria-label={text.start} max={total || 1} value={total ? scanned : 1} />
        <span class="soft">
          {text.progress(numberText(scanned), numberText(total), earlier + ids.length)}
        </span>
        {phase !== 'ended' && (
          <button type="button" class="button" onClick={toggle}>
            {phase === 'paused' ? text.more : text.stop}
          </button>
        )}
        <button type="button" class="button plain" onClick={close}>
          {text.clear}
        </button>
      </div>
      {search.problem !== undefined && <Notice kind="bad">{problemText(search.problem)}</Notice>}
      <QueryProblem problem={problem} />
      {items !== undefined && items.length > 0 && <ItemRows queue={queue} items={items} />}
      {phase === 'ended' && earlier + ids.length === 0 && <p class="empty">{text.none}</p>}
    </>
  );
}
