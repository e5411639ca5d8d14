/** A key's revisions, with diffs and restore. */
import { useEffect, useState } from 'preact/hooks';
import type {
  Base64,
  EditResult,
  KeyHistory as HistoryPage,
  KeyChange,
  KeyState,
} from '../../src/console/protocol.ts';
import { Notice } from '../parts/basics.tsx';
import { Dialog, problemOf } from '../parts/dialog.tsx';
import { Difference } from '../parts/difference.tsx';
import { bytesOf } from '../state/bytes.ts';
import { call } from '../state/server.ts';
import { mayWrite } from '../state/session.ts';
import { formsOf, shownAs } from '../state/value-forms.ts';
import { numberText, sizeText, words } from '../words/words.ts';

export function KeyHistory({
  keyName,
  state,
}: {
  readonly keyName: Base64;
  readonly state: KeyState | null;
}) {
  const text = words.value;
  const [pages, setPages] = useState<readonly HistoryPage[]>([]);
  const [problem, setProblem] = useState('');
  const [chosen, choose] = useState<number>();
  const load = async (before: number, loaded: readonly HistoryPage[]): Promise<void> => {
    try {
      setPages([...loaded, await call<HistoryPage>('history', { key: keyName, before })]);
    } catch (error) {
      setProblem(problemOf(error));
    }
  };
  useEffect(() => void load(0, []), [keyName, state?.modRevision]);
  const changes = pages.flatMap((page) => page.changes);
  const last = pages.at(-1);
  const next = last?.next;
  const at = Math.max(
    0,
    changes.findIndex(({ modRevision }) => modRevision === chosen),
  );
  if (problem !== '') return <Notice kind="bad">{problem}</Notice>;
  if (last === undefined) return <p class="soft">{text.loading}</p>;
  return (
    <div class="history">
      <ol>
        {changes.map((change, i) => (
          <li key={change.modRevision}>
            <button
              type="button"
              class="revision"
              aria-pressed={i === at}
              onClick={() => choose(change.modRevision)}
            >
              <span>{numberText(change.modRevision)}</span>
              <span class="soft">
                {change.deleted ? text.deleted : sizeText(change.valueBytes)}
              </span>
            </button>
          </li>
        ))}
        {next !== undefined && (
          <li>
            <button type="button" class="button plain" onClick={() => void load(next, pages)}>
              {text.more}
            </button>
          </li>
        )}
        {last.compacted && <li class="soft small">{text.earlierCompacted}</li>}
      </ol>
      {changes[at] !== undefined && (
        <Change change={changes[at]} before={changes[at + 1]} now={state} />
      )}
    </div>
  );
}

/** Compares a revision with the previous one. */
function Change({
  change,
  before,
  now,
}: {
  readonly change: KeyChange;
  readonly before: KeyChange | undefined;
  readonly now: KeyState | null;
}) {
  const text = words.value;
  const [isRestoring, setRestoring] = useState(false);
  const shown = ({ value }: KeyState): string => {
    const bytes = bytesOf(value);
    return shownAs(bytes, formsOf(bytes)[0]!);
  };
  const isCurrent = change.modRevision === now?.modRevision;
  return (
    <div class="change">
      <div class="tools">
        <h3>{text.atRevision(numberText(change.modRevision))}</h3>
        {isCurrent && <span class="soft">{text.current}</span>}
        {mayWrite.value && !isCurrent && !change.deleted && (
          <button type="button" class="button" onClick={() => setRestoring(true)}>
            {text.restore}
          </button>
        )}
      </div>
      {change.deleted && <p>{text.wasDeleted}</p>}
      {!change.deleted && <Difference before={before ? shown(before) : ''} after={shown(change)} />}
      {isRestoring && <Restore change={change} now={now} close={() => setRestoring(false)} />}
    </div>
  );
}

function Restore({
  change: { key, modRevision: revision, ...change },
  now,
  close,
}: {
  readonly change: KeyChange;
  readonly now: KeyState | null;
  readonly close: () => void;
}) {
  const text = words.value;
  const run = async (): Promise<void> => {
    const fields = { key, revision, modRevision: now?.modRevision ?? 0 };
    const result = await call<EditResult>('restore', fields);
    if (!result.done) throw new Error(text.changedMeanwhile);
  };
  const shown = (value: Base64): string => shownAs(bytesOf(value), formsOf(bytesOf(value))[0]!);
  return (
    <Dialog
      title={text.restoreRevision(numberText(revision))}
      action={text.restore}
      run={run}
      close={close}
    >
      <p class="soft">{text.restoreHint}</p>
      <Difference before={now === null ? '' : shown(now.value)} after={shown(change.value)} />
    </Dialog>
  );
}
