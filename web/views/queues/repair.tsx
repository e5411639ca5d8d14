/** The dialogs that repair a run: retry it from a step, or send it an event. */

import { useState } from 'preact/hooks';
import type { ItemDetails, KeyQuestion } from '../../../src/console/queue-protocol.ts';
import { Notice } from '../../parts/basics.tsx';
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
  // The store asks for `keys` only if the run may have undone a step.
  const [question, setQuestion] = useState<KeyQuestion>();
  const [keys, setKeys] = useState<'' | 'new' | 'same'>('');
  const chooseStep = (chosen: string): void => {
    setFrom(chosen);
    setQuestion(undefined);
    setKeys('');
  };
  const run = async (): Promise<void> => {
    if (question !== undefined && keys === '') throw new Error(text.keysMissing);
    const fields = { queue, id, action: 'retry', from, keys: keys || undefined, asksForKeys: true };
    const reply = await call<{ question?: KeyQuestion }>('change-item', fields).finally(refresh);
    if (reply.question !== undefined) return setQuestion(reply.question);
    showToast(text.itemsChanged(1));
    close();
  };
  const action = text.itemAction.retry;
  return (
    <Dialog
      title={text.actionConfirm(action, id)}
      action={action}
      run={run}
      close={close}
      done={false}
    >
      <Select
        label={text.fromStep}
        options={choices.map((step) => [step.from!, titleOf(step)] as const)}
        chosen={from}
        choose={chooseStep}
      />
      {question === undefined ? (
        <p>{text.retryFromHint}</p>
      ) : (
        <>
          <Notice kind="warn">
            {text.keysQuestion(question.steps.join(', '), question.count - question.steps.length)}
          </Notice>
          <Select
            label={text.idempotencyKeys}
            options={
              [
                ['', '…'],
                ['new', text.keyChoices.new],
                ['same', text.keyChoices.same],
              ] as const
            }
            chosen={keys}
            choose={setKeys}
          />
        </>
      )}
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
