/** Buttons that change something after a confirmation. A read-only console does not show them. */
import { signal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { refresh } from '../state/query.ts';
import { mayWrite } from '../state/session.ts';
import { Dialog } from './dialog.tsx';

interface Action {
  readonly label: string;
  readonly title: string;
  readonly explanation: string;
  readonly dismiss?: string | undefined;
  readonly isDangerous?: boolean;
  readonly isPlain?: boolean;
  readonly run: () => Promise<unknown>;
}

/** Captured on click, so a live update cannot change or remove what the user is confirming. */
const pending = signal<Action | undefined>(undefined);

function close(): void {
  pending.value = undefined;
}

export function ActionButton(action: Action) {
  if (!mayWrite.value) return null;
  const open = (): void => {
    pending.value = action;
  };
  return (
    <button type="button" class={action.isPlain ? 'button plain' : 'button'} onClick={open}>
      {action.label}
    </button>
  );
}

export function Confirmation() {
  useEffect(() => close, []);
  if (pending.value === undefined) return null;
  const { label, title, explanation, dismiss, isDangerous = false, run } = pending.value;
  return (
    <Dialog
      title={title}
      action={label}
      dismiss={dismiss}
      isDangerous={isDangerous}
      run={() => run().finally(refresh)}
      close={close}
    >
      <p>{explanation}</p>
    </Dialog>
  );
}
