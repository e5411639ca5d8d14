/** A list of items, of which several can be selected for an action. */
import { useEffect, useState } from 'preact/hooks';
import type { ItemSummary } from '../../../src/console/queue-protocol.ts';
import { Check } from '../../parts/inputs.tsx';
import { searchFieldsIn } from '../../state/item-search.ts';
import { useLive } from '../../state/query.ts';
import { linkTo, route } from '../../state/route.ts';
import { call } from '../../state/server.ts';
import { timeText, words } from '../../words/words.ts';
import { inPages, mayChangeQueue, SelectionActions } from './actions.tsx';

interface ItemRowsProps {
  readonly queue: string;
  readonly items: readonly ItemSummary[];
  /** The state of the list, unless it mixes them. */
  readonly state?: string;
}

/** With its stamp, so that an item is no longer selected once it has changed. */
const markOf = ({ id, stamp }: ItemSummary): string => `${stamp} ${id}`;

/** A selected item that newer ones push off the page stays in the list, until it changes. */
function useSelection(queue: string, page: readonly ItemSummary[]) {
  const [picked, select] = useState<readonly ItemSummary[]>([]);
  const offPage = picked.filter(({ id }) => !page.some((each) => each.id === id));
  const ids = offPage.map(({ id }) => ({ id }));
  const { value: others = offPage } = useLive<ItemSummary[]>([queue, ids], async (signal) => {
    const read = (items: unknown) => call<ItemSummary[]>('found-items', { queue, items }, signal);
    return (await Promise.all(inPages(ids).map(read))).flat();
  });
  const marks = new Set(picked.map(markOf));
  const items = [...page, ...others.filter((item) => marks.has(markOf(item)))];
  const selected = items.filter((item) => marks.has(markOf(item)));
  useEffect(() => {
    if (selected.length < picked.length)
      select((latest) => (latest === picked ? selected : latest));
  }, [selected.length, picked]);
  return { items, selected, select };
}

export function ItemRows({ queue, items: page, state }: ItemRowsProps) {
  const text = words.value;
  const { items, selected, select } = useSelection(queue, page);
  const maySelect = mayChangeQueue(queue);
  // Others may be selected while the action is pending.
  const deselect = (): void =>
    select((latest) => latest.filter(({ id }) => !selected.some((each) => each.id === id)));
  return (
    <>
      {maySelect && (
        <div class="tools selection">
          <Check
            label={selected.length > 0 ? text.selected(selected.length) : text.selectPage}
            checked={selected.length === items.length}
            change={(isOn) => select(isOn ? items : [])}
          />
          {selected.length > 0 && (
            <SelectionActions queue={queue} items={selected} onDone={deselect} />
          )}
        </div>
      )}
      <ul class="item-rows">
        {items.map((item) => (
          <li key={item.id}>
            {maySelect && (
              <input
                type="checkbox"
                aria-label={text.select(item.id)}
                checked={selected.includes(item)}
                onChange={({ currentTarget: { checked } }) =>
                  select(checked ? [...selected, item] : selected.filter((each) => each !== item))
                }
              />
            )}
            <Row queue={queue} item={item} state={state} />
          </li>
        ))}
      </ul>
    </>
  );
}

function Row({
  queue,
  item,
  state,
}: {
  queue: string;
  item: ItemSummary;
  state: string | undefined;
}) {
  const text = words.value;
  const { id, name, awaitsCode, attempts, pushedMs, payload, error } = item;
  const notes = [
    item.state !== state && text.states[item.state],
    name,
    item.tenant,
    awaitsCode && text.awaitsCode,
    attempts > 1 && text.attemptCount(attempts),
    pushedMs && timeText(pushedMs),
  ];
  const tenant = route.value.details.get('tenant');
  const content = (
    <>
      <strong class="code">{id}</strong>
      <span class="soft small">{notes.filter(Boolean).join(' · ')}</span>
      <span class="soft code">{payload}</span>
      {error !== undefined && <span class="bad">{error}</span>}
    </>
  );
  // A store that is not finalized has no stamps, and cannot look an item up.
  if (item.stamp === undefined) return <div class="item-row">{content}</div>;
  return (
    <a
      class="item-row"
      href={linkTo('queues', {
        queue,
        state: item.state,
        id,
        ...(tenant && { tenant }),
        ...searchFieldsIn(),
      })}
      aria-current={id === route.value.details.get('id') ? 'true' : undefined}
    >
      {content}
    </a>
  );
}
