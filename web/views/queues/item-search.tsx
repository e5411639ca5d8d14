/** The form that searches a queue, and the search's progress and results. */
import type { ItemSummary } from '../../../src/console/queue-protocol.ts';
import type { ItemFilter } from '../../../src/operator/item-filter.ts';
import { Notice } from '../../parts/basics.tsx';
import { QueryProblem } from '../../parts/query-problem.tsx';
import { continued, type Search } from '../../state/item-search.ts';
import { useQuery } from '../../state/query.ts';
import { problemText } from '../../words/problems.ts';
import { numberText, words } from '../../words/words.ts';
import { ItemRows } from './item-rows.tsx';

/** @param start gets undefined for an empty form */
export function SearchForm({
  start,
}: {
  readonly start: (filter: ItemFilter | undefined) => void;
}) {
  const text = words.value.search;
  const submit = (event: Event): void => {
    event.preventDefault();
    const form = new FormData(event.currentTarget as HTMLFormElement);
    const timeOf = (name: string) => Date.parse(String(form.get(name))) || undefined;
    const filter = {
      text: String(form.get('text')),
      sinceMs: timeOf('since'),
      untilMs: timeOf('until'),
    };
    start(Object.values(filter).some(Boolean) ? filter : undefined);
  };
  const time = (name: 'since' | 'until') => (
    <label class="field">
      <span class="label">{text[name]}</span>
      <input class="input" type="datetime-local" name={name} />
    </label>
  );
  return (
    <form class="search" onSubmit={submit}>
      <label class="field">
        <span class="label">{text.label}</span>
        <input class="input" type="search" name="text" autocomplete="off" placeholder={text.hint} />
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
  readonly setSearch: (search: Search | undefined) => void;
}

export function SearchResults({ queue, search, setSearch }: ResultsProps) {
  const text = words.value.search;
  const { phase, ids, earlier, scanned } = search;
  const total = phase === 'ended' ? scanned : Math.max(scanned, search.total);
  const { value: items, problem } = useQuery<ItemSummary[]>('found-items', {
    queue,
    items: ids.map((id) => ({ id })),
  });
  const toggle = (): void =>
    setSearch(phase === 'paused' ? continued(search) : { ...search, phase: 'paused' });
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
        <button type="button" class="button plain" onClick={() => setSearch(undefined)}>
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
