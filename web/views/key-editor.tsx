/** Edits a key's value. If the key changed concurrently, the user resolves the conflict. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { EditResult, KeyState } from '../../src/console/protocol.ts';
import { Notice } from '../parts/basics.tsx';
import { Difference } from '../parts/difference.tsx';
import { showToast } from '../parts/toast.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { type KeyDraft, keyDrafts, setKeyDraft } from '../state/drafts.ts';
import { refresh } from '../state/live.ts';
import { call } from '../state/server.ts';
import { editableText, typedValue } from '../state/value-forms.ts';
import { actionProblemText } from '../words/problems.ts';
import { words } from '../words/words.ts';

export function KeyEditor({ draft }: { readonly draft: KeyDraft }) {
  const text = words.value;
  const { base, form, isSaving = false } = draft;
  const { key, modRevision } = base;
  const typed = draft.typed ?? editableText(bytesOf(base.value), form);
  const [conflict, setConflict] = useState<{ theirs: KeyState | undefined; mine: Uint8Array }>();
  const [problem, setProblem] = useState('');
  const area = useRef<HTMLTextAreaElement>(null);
  useEffect(() => area.current?.focus(), []);
  const close = (): void => setKeyDraft(key, undefined);
  /** The draft can be edited, and this editor be left, while a save is pending. */
  const amend = (change: Partial<KeyDraft>): void => {
    const latest = keyDrafts.value.get(key);
    if (latest !== undefined) setKeyDraft(key, { ...latest, ...change });
  };
  const reportIfLeft = (message: string): void => {
    if (area.current === null) showToast(`${lineOf(bytesOf(key))}: ${message}`);
  };
  const save = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isSaving) return;
    setProblem('');
    showToast('');
    amend({ isSaving: true });
    try {
      const mine = typedValue(typed, form, bytesOf(base.value));
      const value = mine.toBase64();
      const result = await call<EditResult>('put', { key, value, modRevision });
      if (!result.done) {
        setConflict({ theirs: result.now, mine });
        reportIfLeft(result.now ? text.changedMeanwhile : text.deletedMeanwhile);
      } else if ((keyDrafts.value.get(key)?.typed ?? typed) === typed) close();
      else {
        amend({ base: { ...base, value, valueBytes: mine.length, modRevision: result.revision } });
        showToast(text.savedEarlier);
      }
    } catch (error) {
      setProblem(actionProblemText(error));
      reportIfLeft(actionProblemText(error));
    }
    amend({ isSaving: false });
    refresh();
  };
  const keepMine = (): void => {
    // Adopt the other writer's revision, so that the next save overwrites it.
    const adopted = { ...base, modRevision: conflict?.theirs?.modRevision ?? 0 };
    amend({ base: adopted });
    setConflict(undefined);
  };
  return (
    <form class="value" onSubmit={(event) => void save(event)}>
      <textarea
        ref={area}
        class="input code"
        aria-label={text.value}
        spellcheck={false}
        rows={Math.min(28, Math.max(8, typed.split('\n').length + 1))}
        value={typed}
        onInput={(event) => amend({ typed: event.currentTarget.value })}
      />
      {problem !== '' && <Notice kind="bad">{problem}</Notice>}
      {conflict && <Conflict isDeleted={!conflict.theirs} keepMine={keepMine} takeTheirs={close} />}
      {conflict?.theirs && (
        <Difference before={bytesOf(conflict.theirs.value)} after={conflict.mine} />
      )}
      <div class="tools">
        <button
          type="submit"
          class="button main"
          disabled={conflict !== undefined}
          aria-disabled={isSaving}
        >
          {text.save}
        </button>
        <button type="button" class="button" disabled={isSaving} onClick={close}>
          {text.cancel}
        </button>
        {isSaving && <output class="soft">{text.noResponse}</output>}
      </div>
    </form>
  );
}

/** Asks which value to keep after a concurrent write. */
function Conflict({
  isDeleted,
  keepMine,
  takeTheirs,
}: {
  readonly isDeleted: boolean;
  readonly keepMine: () => void;
  readonly takeTheirs: () => void;
}) {
  const text = words.value;
  return (
    <Notice kind="warn">
      <span>{isDeleted ? text.deletedMeanwhile : text.changedMeanwhile}</span>
      <button type="button" class="button" onClick={keepMine}>
        {text.keepChanges}
      </button>
      <button type="button" class="button" onClick={takeTheirs}>
        {text.discardChanges}
      </button>
    </Notice>
  );
}
