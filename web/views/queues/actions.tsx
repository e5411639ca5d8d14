/** The buttons that pause a queue, and that change one item, the selected ones, or all in a state. */
import {
  type ItemPage,
  type ItemSummary,
  pageItems,
  type QueueSummary,
} from '../../../src/console/queue-protocol.ts';
import { type ItemAction, statesOf } from '../../../src/operator/item-actions.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { ActionButton } from '../../parts/action.tsx';
import { showToast } from '../../parts/toast.tsx';
import { mayChangeNamed } from '../../state/key-ranges.ts';
import { call, type Fields } from '../../state/server.ts';
import { numberText, words } from '../../words/words.ts';

export const mayChangeQueue = (name: string): boolean => mayChangeNamed('queue', name);

export function PauseButton({
  queue: { name, settings, native },
  isPlain = false,
}: {
  readonly queue: QueueSummary;
  readonly isPlain?: boolean;
}) {
  const text = words.value;
  const action = settings.paused ? 'resume' : 'pause';
  if (!native || !mayChangeQueue(name)) return null;
  return (
    <ActionButton
      isPlain={isPlain}
      label={text.queueAction[action]}
      title={text.actionConfirm(text.queueAction[action], name)}
      explanation={text.queueHint[action]}
      run={() => call('change-queue', { queue: name, action })}
    />
  );
}

/** The actions that apply in all of these states. */
function actionsFor(queue: string, states: readonly ItemState[]): ItemAction[] {
  if (!mayChangeQueue(queue)) return [];
  const entries = Object.entries(statesOf) as [ItemAction, readonly ItemState[]][];
  return entries.flatMap(([action, own]) =>
    states.every((each) => own.includes(each)) ? action : [],
  );
}

const styleOf = (action: ItemAction) => ({
  dismiss: action === 'cancel' ? words.value.back : undefined,
  isDangerous: action === 'cancel' || action === 'discard',
});

/** @param parts the fields of each request */
async function change(name: string, parts: readonly Fields[], shown: number): Promise<void> {
  const text = words.value;
  let [changed, runNoStep] = [0, 0];
  for (const fields of parts) {
    const reply = await call<{ changed: number; runNoStep?: number }>(name, fields);
    changed += reply.changed;
    runNoStep += reply.runNoStep ?? 0;
  }
  const left = changed < shown ? text.itemsLeft(shown - changed) : '';
  showToast(
    `${text.itemsChanged(changed)}${left}${runNoStep ? text.itemsRunNoStep(runNoStep) : ''}`,
  );
}

/** As many as one request takes. */
export const inPages = <Item,>(items: readonly Item[]): Item[][] => [
  ...Map.groupBy(items, (_, at) => Math.floor(at / pageItems)).values(),
];

interface Target {
  readonly queue: string;
  readonly item: ItemSummary & { readonly retryRunsNoStep?: boolean };
}

export function ItemActions({
  queue,
  item: { id, state, stamp: seen, retryRunsNoStep, awaitsCode },
}: Target) {
  const text = words.value;
  return (
    <>
      {actionsFor(queue, [state])
        .filter((action) => action !== 'run-now' || !awaitsCode)
        .map((action) => (
          <ActionButton
            key={action}
            label={text.itemAction[action]}
            title={text.actionConfirm(text.itemAction[action], id)}
            explanation={
              action === 'retry' && retryRunsNoStep ? text.retryRunsNoStep : text.itemHint[action]
            }
            {...styleOf(action)}
            run={() => change('change-item', [{ queue, id, seen, action }], 1)}
          />
        ))}
    </>
  );
}

export function SelectionActions({
  queue,
  items,
  onDone,
}: {
  queue: string;
  items: readonly ItemSummary[];
  onDone: () => void;
}) {
  const text = words.value;
  const targets = items.map(({ id, stamp: seen }) => ({ id, seen }));
  return (
    <>
      {actionsFor(
        queue,
        items.map(({ state }) => state),
      ).map((action) => (
        <ActionButton
          key={action}
          label={text.selectionAction[action]}
          title={text.selectionConfirm(text.verbs[action], items.length, queue)}
          explanation={text.itemHint[action]}
          {...styleOf(action)}
          run={() =>
            change(
              'change-items',
              inPages(targets).map((part) => ({ queue, action, items: part })),
              items.length,
            ).then(onDone)
          }
        >
          <p class="code">{items.map(({ id }) => id).join(', ')}</p>
        </ActionButton>
      ))}
    </>
  );
}

export function BulkActions({
  queue,
  state,
  page,
}: {
  queue: string;
  state: ItemState;
  page: ItemPage;
}) {
  const text = words.value;
  const { total, newest } = page;
  // Purging also frees the ids of the items that retention has already deleted.
  const purges = state === 'completed' || state === 'cancelled';
  return (
    <>
      {actionsFor(queue, [state]).map((action) => (
        <ActionButton
          key={action}
          label={purges ? text.purge : text.bulkAction[action]}
          title={text.bulkConfirm(
            purges ? text.purge : text.verbs[action],
            numberText(total),
            text.states[state],
            queue,
          )}
          explanation={purges ? text.purgeHint : text.itemHint[action]}
          {...styleOf(action)}
          run={() =>
            change(
              purges ? 'purge-items' : 'change-items',
              [{ queue, state, action, total, newest }],
              total,
            )
          }
        >
          <p class="soft">{text.bulkHint}</p>
        </ActionButton>
      ))}
    </>
  );
}
