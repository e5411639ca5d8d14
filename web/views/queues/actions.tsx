/** The buttons that pause a queue and that retry, cancel or discard items. */
import type { QueueSummary } from '../../../src/console/queue-protocol.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { ActionButton } from '../../parts/action.tsx';
import { showToast } from '../../parts/toast.tsx';
import { call } from '../../state/server.ts';
import { words } from '../../words/words.ts';

export function PauseButton({
  queue: { name, settings, native },
  isPlain = false,
}: {
  readonly queue: QueueSummary;
  readonly isPlain?: boolean;
}) {
  const text = words.value;
  const action = settings.paused ? 'resume' : 'pause';
  if (!native) return null;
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

interface Target {
  readonly queue: string;
  readonly state: ItemState;
  /** The item to act on. Without it, the buttons apply to all items in the state. */
  readonly id?: string;
  readonly runsNoStep?: boolean;
}

export function ItemActions({ queue, state, id, runsNoStep }: Target) {
  const text = words.value;
  if (state === 'completed' || state === 'cancelled') return null;
  const actions = state === 'failed' ? (['retry', 'discard'] as const) : (['cancel'] as const);
  const isBulk = id === undefined;
  const labels = isBulk ? text.bulkAction : text.itemAction;
  const run = async (action: string): Promise<void> => {
    const { changed, runNoStep } = await call<{ changed: number; runNoStep?: number }>(
      isBulk ? 'change-items' : 'change-item',
      {
        queue,
        state,
        id,
        action,
      },
    );
    showToast(`${text.itemsChanged(changed)}${runNoStep ? text.itemsRunNoStep(runNoStep) : ''}`);
  };
  return (
    <div class="tools">
      {actions.map((action) => (
        <ActionButton
          key={action}
          label={labels[action]}
          title={
            isBulk
              ? text.bulkConfirm(labels[action], text.states[state], queue)
              : text.actionConfirm(labels[action], id)
          }
          explanation={
            action === 'retry' && runsNoStep ? text.retryRunsNoStep : text.itemHint[action]
          }
          dismiss={action === 'cancel' ? text.back : undefined}
          isDangerous={action !== 'retry'}
          run={() => run(action)}
        />
      ))}
    </div>
  );
}
