/** A modal form, built on the native dialog element. */
import type { ComponentChildren } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { CallError } from '../state/server.ts';
import { words } from '../words/words.ts';
import { Notice } from './basics.tsx';

export interface DialogProps {
  readonly title: string;
  /** The label of the submit button. */
  readonly action: string;
  /** Replaces "Cancel" where that could be mistaken for the action. */
  readonly dismiss?: string | undefined;
  readonly isDangerous?: boolean;
  /** Performs the action. If it throws, the dialog shows the error and stays open. */
  readonly run: () => Promise<unknown>;
  readonly close: () => void;
  readonly children: ComponentChildren;
  /** Shown after the action succeeds. Without it, the dialog closes. */
  readonly done?: ComponentChildren;
}

export function Dialog(props: DialogProps) {
  const { title, action, isDangerous = false, run, close, children, done } = props;
  const text = words.value;
  const dialog = useRef<HTMLDialogElement>(null);
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const isDone = done !== undefined && done !== false;
  useEffect(() => dialog.current?.showModal(), []);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setBusy(true);
    setProblem('');
    try {
      await run();
      if (done === undefined) close();
    } catch (error) {
      setProblem(text.failed(problemOf(error)));
    }
    setBusy(false);
  };
  return (
    <dialog ref={dialog} class="dialog" aria-label={title} onClose={close}>
      <form onSubmit={(event) => void submit(event)}>
        <h2>{title}</h2>
        {isDone ? done : children}
        {problem !== '' && <Notice kind="bad">{problem}</Notice>}
        <div class="ending">
          <button type="button" class="button" onClick={close}>
            {isDone ? text.close : (props.dismiss ?? text.cancel)}
          </button>
          {!isDone && (
            <button
              type="submit"
              class={`button main ${isDangerous ? 'danger' : ''}`}
              disabled={isBusy}
            >
              {action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}

/** A human-readable message for an error. */
export function problemOf(error: unknown): string {
  if (error instanceof CallError) return error.message || error.code;
  return error instanceof Error ? error.message : String(error);
}
