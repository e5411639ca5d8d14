/** The items in one state, with the actions on all of them. */
import { useState } from 'preact/hooks';
import type { ItemPage, QueueSummary } from '../../../src/console/queue-protocol.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { isFinished } from '../../../src/primitives/queue/queue-state.ts';
import { Choice } from '../../parts/basics.tsx';
import { Pages, usePages } from '../../parts/pages.tsx';
import { words } from '../../words/words.ts';
import { BulkActions } from './actions.tsx';
import { ItemRows } from './item-rows.tsx';

export function ItemList({
  queue: { name: queue, native },
  state,
  tenant,
}: {
  queue: QueueSummary;
  state: ItemState;
  tenant: string | undefined;
}) {
  const text = words.value;
  const [order, setOrder] = useState(native && isFinished(state) ? 'newest' : 'oldest');
  const pages = usePages<ItemPage>('queue-items', {
    queue,
    state,
    tenant,
    reverse: order === 'newest',
  });
  return (
    <>
      <div class="tools">
        {native && (
          <Choice
            label={text.order}
            options={[
              ['oldest', text.oldestFirst],
              ['newest', text.newestFirst],
            ]}
            chosen={order}
            choose={setOrder}
          />
        )}
        {/* They would change the other tenants' items too. */}
        {tenant === undefined && pages.value && pages.value.total > 0 && (
          <BulkActions queue={queue} state={state} page={pages.value} />
        )}
      </div>
      <Pages pages={pages} empty={text.noItems}>
        {(items) => <ItemRows queue={queue} items={items} state={state} />}
      </Pages>
    </>
  );
}
