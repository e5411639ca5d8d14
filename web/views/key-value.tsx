/** Shows and edits a value. If the key changed concurrently, the user resolves the conflict. */
import { useState } from 'preact/hooks';
import type { EditResult, KeyState } from '../../src/console/protocol.ts';
import { Choice, Notice } from '../parts/basics.tsx';
import { Dialog, problemOf } from '../parts/dialog.tsx';
import { Difference } from '../parts/difference.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { call } from '../state/server.ts';
import { mayWrite } from '../state/session.ts';
import { formsOf, shownAs, typedValue, type ValueForm } from '../state/value-forms.ts';
import { words } from '../words/words.ts';

export function KeyValue({
  state,
  loadWhole,
}: {
  readonly state: KeyState;
  readonly loadWhole: () => Promise<void>;
}) {
  const text = words.value;
  const value = bytesOf(state.value);
  const forms = formsOf(value);
  const [chosen, choose] = useState<ValueForm>();
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : forms[0]!;
  const [isEditing, setEditing] = useState(false);
  const [isDeleting, setDeleting] = useState(false);
  const isComplete = value.length === state.valueBytes;
  if (isEditing) return <Editor state={state} form={form} close={() => setEditing(false)} />;
  return (
    <div class="value">
      <div class="tools">
        <Choice
          label={text.shownAs}
          options={forms.map((each) => [each, text.forms[each]] as const)}
          chosen={form}
          choose={choose}
        />
        {mayWrite.value && (
          <>
            <button
              type="button"
              class="button"
              disabled={!isComplete}
              onClick={() => setEditing(true)}
            >
              {text.edit}
            </button>
            <button type="button" class="button danger" onClick={() => setDeleting(true)}>
              {text.delete}
            </button>
          </>
        )}
      </div>
      {!isComplete && (
        <Notice>
          <span>{text.valueTruncated}</span>
          <button type="button" class="button" onClick={() => void loadWhole()}>
            {text.showAll}
          </button>
        </Notice>
      )}
      <pre class="shown">{shownAs(value, form) || <span class="soft">{text.emptyValue}</span>}</pre>
      {isDeleting && <DeleteKey state={state} close={() => setDeleting(false)} />}
    </div>
  );
}

function Editor({
  state,
  form,
  close,
}: {
  readonly state: KeyState;
  readonly form: ValueForm;
  readonly close: () => void;
}) {
  const text = words.value;
  // The edit is based on the value at its start, and ignores live updates.
  const [base, setBase] = useState<KeyState>(state);
  const [typed, setTyped] = useState(shownAs(bytesOf(state.value), form));
  const [theirs, setTheirs] = useState<KeyState | null>();
  const [problem, setProblem] = useState('');
  const save = async (event: Event): Promise<void> => {
    event.preventDefault();
    setProblem('');
    try {
      const value = typedValue(typed, form, bytesOf(base.value)).toBase64();
      const { key, modRevision } = base;
      const result = await call<EditResult>('put', { key, value, modRevision });
      if (result.done) close();
      else setTheirs(result.now ?? null);
    } catch (error) {
      setProblem(text.failed(problemOf(error)));
    }
  };
  const keepMine = (): void => {
    // Adopt the other writer's revision, so that the next save overwrites it.
    setBase(theirs ?? { ...base, modRevision: 0 });
    setTheirs(undefined);
  };
  return (
    <form class="value" onSubmit={(event) => void save(event)}>
      <textarea
        class="input code"
        aria-label={text.value}
        spellcheck={false}
        rows={Math.min(28, Math.max(8, typed.split('\n').length + 1))}
        value={typed}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      {problem !== '' && <Notice kind="bad">{problem}</Notice>}
      {theirs !== undefined && (
        <>
          <Conflict isDeleted={theirs === null} keepMine={keepMine} takeTheirs={close} />
          {theirs !== null && (
            <Difference before={shownAs(bytesOf(theirs.value), form)} after={typed} />
          )}
        </>
      )}
      <div class="tools">
        <button type="submit" class="button main" disabled={theirs !== undefined}>
          {text.save}
        </button>
        <button type="button" class="button" onClick={close}>
          {text.cancel}
        </button>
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

function DeleteKey({ state, close }: { readonly state: KeyState; readonly close: () => void }) {
  const text = words.value;
  const run = async (): Promise<void> => {
    const { key, modRevision } = state;
    const result = await call<EditResult>('delete', { key, modRevision });
    if (!result.done) throw new Error(text.changedMeanwhile);
  };
  return (
    <Dialog title={text.deleteKey} action={text.delete} isDangerous run={run} close={close}>
      <p class="code">{lineOf(bytesOf(state.key))}</p>
      <p class="soft">{text.deleteKeyHint}</p>
    </Dialog>
  );
}
