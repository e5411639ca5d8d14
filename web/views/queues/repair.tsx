/** The dialogs that repair a run: retry it from a step, or send it an event. */

import { useState } from 'preact/hooks';
import type { ItemDetails, KeyQuestion } from '../../../src/console/queue-protocol.ts';
import { DialogButton } from '../../parts/action.tsx';
import { Notice } from '../../parts/basics.tsx';
import { Dialog } from '../../parts/dialog.tsx';
import { Select, TextArea, TextField } from '../../parts/inputs.tsx';
import { showToast } from '../../parts/toast.tsx';
import { call } from '../../state/server.ts';
import { words } from '../../words/words.ts';
import { titleOf } from './step-timeline.tsx';

interface Target {
  readonly queue: string;
  readonly item: ItemDetails;
}

export function RepairActions({ queue, item }: Target) {
  const text = words.value;
  const button = (label: string, Form: typeof RetryFrom) => (
    <DialogButton label={label}>
      <Form queue={queue} item={item} />
    </DialogButton>
  );
  const { state, steps } = item;
  return (
    <>
      {state === 'failed' && steps.some(({ from }) => from) && button(text.retryFrom, RetryFrom)}
      {state !== 'completed' && state !== 'cancelled' && button(text.sendEvent, SendEvent)}
    </>
  );
}

function RetryFrom({ queue, item: { id, stamp: seen, steps, failedStep } }: Target) {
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
  const run = async (isOpen: () => boolean) => {
    if (question !== undefined && keys === '') throw new Error(text.keysMissing);
    const fields = {
      queue,
      id,
      seen,
      action: 'retry',
      from,
      keys: keys || undefined,
      asksForKeys: true,
    };
    const reply = await call<{ question?: KeyQuestion }>('change-item', fields);
    if (reply.question !== undefined && !isOpen()) throw new Error(text.keysMissing);
    setQuestion(reply.question);
    return reply.question === undefined ? showToast(text.itemsChanged(1)) : 'stay';
  };
  const action = text.itemAction.retry;
  return (
    <Dialog title={text.actionConfirm(action, id)} action={action} run={run}>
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

function SendEvent({ queue, item: { id, stamp: seen, steps } }: Target) {
  const text = words.value;
  const awaited = steps.find(({ kind, endedMs }) => kind === 'wait' && endedMs === undefined);
  const [name, setName] = useState(awaited?.name ?? '');
  const [value, setValue] = useState('');
  const run = async (): Promise<void> => {
    const fields = { queue, id, seen, name, value };
    const { isAwaited } = await call<{ isAwaited: boolean }>('send-event', fields);
    showToast(isAwaited ? text.eventSent : text.eventStored(name.trim()));
  };
  return (
    <Dialog title={text.sendEventTo(id)} action={text.send} run={run}>
      <TextField label={text.eventName} value={name} change={setName} isCode required />
      <TextArea label={text.eventValue} value={value} change={setValue} rows={4} />
    </Dialog>
  );
}
