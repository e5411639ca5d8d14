/**
 * The page's one modal form. It is opened with the data of the click, so a live update cannot change or
 * remove what the operator is confirming.
 */
import { effect, signal } from '@preact/signals';
import { type ComponentChildren, Fragment } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { agreesToDiscard, hasDialogDraft } from '../state/drafts.ts';
import { refresh } from '../state/live.ts';
import { session, visit } from '../state/session.ts';
import { actionProblemText } from '../words/problems.ts';
import { words } from '../words/words.ts';
import { Notice } from './basics.tsx';
import { showToast } from './toast.tsx';

export interface DialogProps {
  readonly title: string;
  /** The label of the submit button. */
  readonly action: string;
  /** Replaces "Cancel" where that could be mistaken for the action. */
  readonly dismiss?: string | undefined;
  readonly isDangerous?: boolean;
  /**
   * Performs the action. The dialog stays open if it throws, or returns `'stay'`.
   * @param isOpen false once the operator has closed it, and may be busy with something else
   */
  readonly run: (isOpen: () => boolean) => Promise<unknown>;
  readonly children: ComponentChildren;
  /** Replaces the form once the action is done. */
  readonly done?: ComponentChildren;
}

const current = signal<{ readonly content: ComponentChildren } | undefined>(undefined);

/** @param content a {@link Dialog}, or a component that renders one */
export function openDialog(content: ComponentChildren): void {
  current.value = { content };
}

function close(): void {
  current.value = undefined;
  hasDialogDraft.value = false;
}

/** Returns whether it was closed. */
function closeUnlessTyped(): boolean {
  if (hasDialogDraft.value && !agreesToDiscard()) return false;
  close();
  return true;
}

window.addEventListener('hashchange', closeUnlessTyped);
effect(() => {
  void visit.value;
  close();
});
// Without access, only a draft stays, out of sight, for the user's next login.
effect(() => {
  if (session.value === undefined && !hasDialogDraft.peek()) close();
});

export function OpenDialog() {
  return <Fragment key={current.value}>{current.value?.content}</Fragment>;
}

export function Dialog(props: DialogProps) {
  const { title, action, isDangerous = false, run, children, done } = props;
  const text = words.value;
  const dialog = useRef<HTMLDialogElement>(null);
  const own = useRef(current.peek()).current;
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const hasAccess = session.value !== undefined;
  useLayoutEffect(() => {
    const element = dialog.current!;
    if (hasAccess) element.showModal();
    // Closing gives the focus back to the button that opened it.
    return () => element.close();
  }, [hasAccess]);
  useLayoutEffect(() => {
    if (done) hasDialogDraft.value = false;
  }, [Boolean(done)]);
  // A field loses the focus while it is disabled.
  const focused = useRef<HTMLElement | null>(null);
  useLayoutEffect(() => {
    if (!isBusy) focused.current?.focus();
  }, [isBusy]);
  const isOpen = (): boolean => current.value === own;
  const onEscape = (): void => {
    if (isOpen() && hasAccess && !closeUnlessTyped()) dialog.current!.showModal();
  };
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy) return;
    focused.current = document.activeElement as HTMLElement | null;
    setBusy(true);
    setProblem('');
    try {
      if ((await run(isOpen)) !== 'stay' && isOpen()) close();
    } catch (error) {
      if (isOpen()) setProblem(actionProblemText(error));
      else showToast(`${title} ${actionProblemText(error)}`);
    }
    setBusy(false);
    refresh();
  };
  const onInput = ({ target }: Event): void => {
    if ((target as Element).matches('textarea, input.input')) hasDialogDraft.value = true;
  };
  return (
    <dialog ref={dialog} class="dialog" aria-label={title} onClose={onEscape}>
      <form onSubmit={(event) => void submit(event)} onInput={onInput}>
        <h2>{title}</h2>
        <fieldset role="none" disabled={isBusy}>
          {done || children}
        </fieldset>
        {isBusy && <Notice>{text.actionPending}</Notice>}
        {problem !== '' && <Notice kind="bad">{problem}</Notice>}
        <div class="ending">
          <button type="button" class="button" onClick={isBusy ? closeUnlessTyped : close}>
            {done || isBusy ? text.close : (props.dismiss ?? text.cancel)}
          </button>
          {!done && (
            <button
              type="submit"
              class={`button main ${isDangerous ? 'danger' : ''}`}
              aria-disabled={isBusy}
            >
              {action}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
