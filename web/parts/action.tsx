/** Buttons that open a dialog. Their callers show them only to a user who may take the action. */
import type { ComponentChildren } from 'preact';
import { Dialog, type DialogProps, openDialog } from './dialog.tsx';

interface ButtonProps {
  readonly label: string;
  readonly isPlain?: boolean;
}

/** @param children the dialog, as it is at the time of the click */
export function DialogButton({
  label,
  isPlain,
  children,
}: ButtonProps & { readonly children: ComponentChildren }) {
  return (
    <button
      type="button"
      class={isPlain ? 'button plain' : 'button'}
      onClick={() => openDialog(children)}
    >
      {label}
    </button>
  );
}

interface Action
  extends ButtonProps,
    Pick<DialogProps, 'title' | 'dismiss' | 'isDangerous' | 'run'> {
  readonly explanation: string;
  /** What the action applies to. */
  readonly children?: ComponentChildren;
}

/** An action that needs only a confirmation. */
export function ActionButton({ label, isPlain = false, explanation, children, ...dialog }: Action) {
  return (
    <DialogButton label={label} isPlain={isPlain}>
      <Dialog action={label} {...dialog}>
        {children}
        <p>{explanation}</p>
      </Dialog>
    </DialogButton>
  );
}
