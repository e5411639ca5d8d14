/** A list of items, of which several can be selected for an action. */
import { useState } from 'preact/hooks';
import type { ItemSummary } from '../../../src/console/queue-protocol.ts';
import { Check } from '../../parts/inputs.tsx';
import { linkTo, route } from '../../state/route.ts';
import { timeText, words } from '../../words/words.ts';
import { mayChangeQueue, SelectionActions } from './actions.tsx';

interface ItemRowsProps {
  readonly queue: string;
  readonly items: readonly ItemSummary[];
  /** The state of the list, unless it mixes them. */
  readonly state?: string;
}

/** With its stamp, so that an item is no longer selected once it has changed. */
const markOf = ({ id, stamp }: ItemSummary): string => `${stamp} ${id}`;

export function ItemRows({ queue, items, state }: ItemRowsProps) {
  const text = words.value;
  const [marks, setMarks] = useState<readonly string[]>([]);
  const selected = items.filter((item) => marks.includes(markOf(item)));
  const select = (chosen: readonly ItemSummary[]): void => setMarks(chosen.map(markOf));
  const maySelect = mayChangeQueue(queue);
  return (
    <>
      {maySelect && (
        <div class="tools selection">
          <Check
            label={selected.length > 0 ? text.selected(selected.length) : text.selectPage}
            checked={selected.length === items.length}
            change={(isOn) => select(isOn ? items : [])}
          />
          {selected.length > 0 && <SelectionActions queue={queue} items={selected} />}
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
    state === undefined && text.states[item.state],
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
      href={linkTo('queues', { queue, state: item.state, id, ...(tenant && { tenant }) })}
      aria-current={id === route.value.details.get('id') ? 'true' : undefined}
    >
      {content}
    </a>
  );
}
