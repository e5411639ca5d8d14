/** The dialogs that repair a run: retry it from a step, or send it an event. */
import { useState } from 'preact/hooks';
import type { ItemDetails } from '../../../src/console/queue-protocol.ts';
import { Dialog } from '../../parts/dialog.tsx';
import { Select, TextArea, TextField } from '../../parts/inputs.tsx';
import { showToast } from '../../parts/toast.tsx';
import { refresh } from '../../state/query.ts';
import { call } from '../../state/server.ts';
import { mayWrite } from '../../state/session.ts';
import { words } from '../../words/words.ts';
import { titleOf } from './step-timeline.tsx';

interface Target {
  readonly queue: string;
  readonly item: ItemDetails;
}
type DialogProps = Target & { readonly close: () => void };

export function RepairActions({ queue, item }: Target) {
  const text = words.value;
  // The item is captured on click, so a live update cannot change what the user is confirming.
  const [open, setOpen] = useState<{ Form: typeof RetryFrom; item: ItemDetails }>();
  if (!mayWrite.value) return null;
  const button = (label: string, Form: typeof RetryFrom) => (
    <button type="button" class="button" onClick={() => setOpen({ Form, item })}>
      {label}
    </button>
  );
  const { state, steps } = item;
  return (
    <>
      {state === 'failed' && steps.some(({ from }) => from) && button(text.retryFrom, RetryFrom)}
      {state !== 'completed' && state !== 'cancelled' && button(text.sendEvent, SendEvent)}
      {open && <open.Form queue={queue} item={open.item} close={() => setOpen(undefined)} />}
    </>
  );
}

function RetryFrom({ queue, item: { id, steps, failedStep }, close }: DialogProps) {
  const text = words.value;
  const choices = steps.filter(({ from }) => from !== undefined);
  const [from, setFrom] = useState(
    (choices.findLast(({ name }) => name === failedStep) ?? choices.at(-1)!).from!,
  );
  const run = async (): Promise<void> => {
    await call('change-item', { queue, id, action: 'retry', from }).finally(refresh);
    showToast(text.itemsChanged(1));
  };
  const action = text.itemAction.retry;
  return (
    <Dialog title={text.actionConfirm(action, id)} action={action} run={run} close={close}>
      <Select
        label={text.fromStep}
        options={choices.map((step) => [step.from!, titleOf(step)] as const)}
        chosen={from}
        choose={setFrom}
      />
      <p>{text.retryFromHint}</p>
    </Dialog>
  );
}

function SendEvent({ queue, item: { id, steps }, close }: DialogProps) {
  const text = words.value;
  const awaited = steps.find(({ kind, endedMs }) => kind === 'wait' && endedMs === undefined);
  const [name, setName] = useState(awaited?.name ?? '');
  const [value, setValue] = useState('');
  const run = async (): Promise<void> => {
    const fields = { queue, id, name, value };
    const { isAwaited } = await call<{ isAwaited: boolean }>('send-event', fields).finally(refresh);
    showToast(isAwaited ? text.eventSent : text.eventStored(name));
  };
  return (
    <Dialog title={text.sendEventTo(id)} action={text.send} run={run} close={close}>
      <TextField label={text.eventName} value={name} change={setName} isCode required />
      <TextArea label={text.eventValue} value={value} change={setValue} rows={4} />
    </Dialog>
  );
}
