/** Shows a key's value, with the buttons that edit and delete it. */
import { useState } from 'preact/hooks';
import type { EditResult, KeyState } from '../../src/console/protocol.ts';
import { Choice, Notice } from '../parts/basics.tsx';
import { Dialog, openDialog } from '../parts/dialog.tsx';
import { bytesOf, lineOf } from '../state/bytes.ts';
import { setKeyDraft } from '../state/drafts.ts';
import { mayChange } from '../state/key-ranges.ts';
import { call } from '../state/server.ts';
import { formsOf, shownAs, type ValueForm } from '../state/value-forms.ts';
import { numberText, words } from '../words/words.ts';

export function KeyValue({
  state,
  loadWhole,
}: {
  readonly state: KeyState;
  readonly loadWhole: () => void;
}) {
  const text = words.value;
  const value = bytesOf(state.value);
  const forms = formsOf(value);
  const [chosen, choose] = useState<ValueForm>();
  const form = chosen !== undefined && forms.includes(chosen) ? chosen : forms[0]!;
  const isComplete = value.length === state.valueBytes;
  return (
    <div class="value">
      <div class="tools">
        <Choice
          label={text.shownAs}
          options={forms.map((each) => [each, text.forms[each]] as const)}
          chosen={form}
          choose={choose}
        />
        {mayChange(state.key) && (
          <>
            <button
              type="button"
              class="button"
              disabled={!isComplete}
              onClick={() => setKeyDraft(state.key, { base: state, form })}
            >
              {text.edit}
            </button>
            <button
              type="button"
              class="button danger"
              onClick={() => openDialog(<DeleteKey state={state} />)}
            >
              {text.delete}
            </button>
          </>
        )}
      </div>
      {!isComplete && (
        <Notice>
          <span>{text.valueTruncated}</span>
          <button type="button" class="button" onClick={loadWhole}>
            {text.showAll}
          </button>
        </Notice>
      )}
      <pre class="shown">{shownAs(value, form) || <span class="soft">{text.emptyValue}</span>}</pre>
    </div>
  );
}

function DeleteKey({ state }: { readonly state: KeyState }) {
  const text = words.value;
  const run = async (): Promise<void> => {
    const { key, modRevision } = state;
    const result = await call<EditResult>('delete', { key, modRevision });
    if (!result.done) throw new Error(text.changedMeanwhile);
  };
  return (
    <Dialog title={text.deleteKey} action={text.delete} isDangerous run={run}>
      <p class="code">{lineOf(bytesOf(state.key))}</p>
      <p>{text.atRevision(numberText(state.modRevision))}</p>
      <p class="soft">{text.deleteKeyHint}</p>
    </Dialog>
  );
}
