/** The items in one state, with lookup by id and bulk actions. */
import { useState } from 'preact/hooks';
import type { ItemSummary, QueueSummary } from '../../../src/console/queue-protocol.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { isFinished } from '../../../src/primitives/queue/queue-state.ts';
import { Choice } from '../../parts/basics.tsx';
import { Pages } from '../../parts/pages.tsx';
import { goTo, linkTo } from '../../state/route.ts';
import { timeText, words } from '../../words/words.ts';
import { ItemActions } from './actions.tsx';

interface ItemListProps {
  readonly queue: QueueSummary;
  readonly state: ItemState;
  readonly selected: string | undefined;
}

export function ItemList({
  queue: { name: queue, native, counts },
  state,
  selected,
}: ItemListProps) {
  const text = words.value;
  const [order, setOrder] = useState(native && isFinished(state) ? 'newest' : 'oldest');
  const find = (event: Event): void => {
    event.preventDefault();
    const id = String(new FormData(event.currentTarget as HTMLFormElement).get('item'));
    goTo('queues', { queue, state, id });
  };
  const row = (item: ItemSummary) =>
    native ? (
      <a
        class="item-row"
        href={linkTo('queues', { queue, state, id: item.id })}
        aria-current={item.id === selected ? 'true' : undefined}
      >
        <Preview item={item} />
      </a>
    ) : (
      <div class="item-row">
        <Preview item={item} />
        <ItemActions queue={queue} state={state} id={item.id} />
      </div>
    );
  return (
    <section class="section item-list" aria-label={text.items}>
      <div class="tools">
        {native && (
          <>
            <form onSubmit={find}>
              <input
                class="input"
                type="search"
                name="item"
                autocomplete="off"
                aria-label={text.findItem}
                placeholder={text.findItem}
              />
            </form>
            <Choice
              label={text.order}
              options={[
                ['oldest', text.oldestFirst],
                ['newest', text.newestFirst],
              ]}
              chosen={order}
              choose={setOrder}
            />
          </>
        )}
        {counts[state] > 0 && <ItemActions queue={queue} state={state} />}
      </div>
      <Pages<ItemSummary>
        key={order}
        call="queue-items"
        fields={{ queue, state, reverse: order === 'newest' }}
        empty={text.noItems}
      >
        {(items) => (
          <ul>
            {items.map((item) => (
              <li key={item.id}>{row(item)}</li>
            ))}
          </ul>
        )}
      </Pages>
    </section>
  );
}

function Preview({
  item: { id, name, awaitsCode, attempts, pushedMs, payload, error },
}: {
  readonly item: ItemSummary;
}) {
  const notes = [
    name,
    awaitsCode && words.value.awaitsCode,
    attempts > 1 && words.value.attemptCount(attempts),
    pushedMs && timeText(pushedMs),
  ];
  return (
    <>
      <strong class="code">{id}</strong>
      <span class="soft small">{notes.filter(Boolean).join(' · ')}</span>
      <span class="soft code">{payload}</span>
      {error !== undefined && <span class="bad">{error}</span>}
    </>
  );
}
