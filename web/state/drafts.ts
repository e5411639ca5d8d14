/** What the operator has typed and not sent. It is kept outside the views, which come and go. */
import { effect, signal } from '@preact/signals';
import type { Base64, KeyState } from '../../src/console/protocol.ts';
import { words } from '../words/words.ts';
import { visit } from './session.ts';
import type { ValueForm } from './value-forms.ts';

export interface KeyDraft {
  /** The whole value that the edit started from, and the revision that saving may replace. */
  readonly base: KeyState;
  readonly form: ValueForm;
  /** Undefined until something is typed. */
  readonly typed?: string;
  readonly isSaving?: boolean;
}

export const keyDrafts = signal<ReadonlyMap<Base64, KeyDraft>>(new Map());
/** Whether something was typed in the open dialog. */
export const hasDialogDraft = signal(false);

export function setKeyDraft(key: Base64, draft: KeyDraft | undefined): void {
  const next = new Map(keyDrafts.value);
  if (draft === undefined) next.delete(key);
  else next.set(key, draft);
  keyDrafts.value = next;
}

export const hasDrafts = (): boolean =>
  hasDialogDraft.value || [...keyDrafts.value.values()].some(({ typed }) => typed !== undefined);

export const agreesToDiscard = (): boolean => confirm(words.value.discardDraft);

effect(() => {
  void visit.value;
  keyDrafts.value = new Map();
});

window.addEventListener('beforeunload', (event) => {
  if (hasDrafts()) event.preventDefault();
});
