/** A key's revisions, with diffs and restore. */
import { useMemo, useState } from 'preact/hooks';
import type {
  Base64,
  EditResult,
  KeyHistory as HistoryPage,
  KeyChange,
  KeyState,
} from '../../src/console/protocol.ts';
import { ActionButton } from '../parts/action.tsx';
import { Difference } from '../parts/difference.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { bytesOf } from '../state/bytes.ts';
import { mayChange } from '../state/key-ranges.ts';
import { useGrowing, useLive } from '../state/query.ts';
import { call } from '../state/server.ts';
import { numberText, sizeText, words } from '../words/words.ts';

export function KeyHistory({
  keyName,
  state,
}: {
  readonly keyName: Base64;
  readonly state: KeyState | null;
}) {
  const text = words.value;
  const [chosen, choose] = useState<number>();
  const {
    value: pages = [],
    problem,
    more,
  } = useGrowing<HistoryPage>('history', { key: keyName }, 'before');
  const changes = pages.flatMap((page) => page.changes);
  const last = pages.at(-1);
  const at = Math.max(
    0,
    changes.findIndex(({ modRevision }) => modRevision === chosen),
  );
  if (problem !== undefined) return <QueryProblem problem={problem} />;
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
        {more !== undefined && (
          <li>
            <button type="button" class="button plain" onClick={more}>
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
  const { key, modRevision: revision } = change;
  const isCurrent = revision === now?.modRevision;
  const restore = async (): Promise<void> => {
    const fields = { key, revision, modRevision: now?.modRevision ?? 0 };
    if (!(await call<EditResult>('restore', fields)).done) throw new Error(text.changedMeanwhile);
  };
  return (
    <div class="change">
      <div class="tools">
        <h3>{text.atRevision(numberText(revision))}</h3>
        {isCurrent && <span class="soft">{text.current}</span>}
        {mayChange(key) && !isCurrent && !change.deleted && (
          <ActionButton
            label={text.restore}
            title={text.restoreRevision(numberText(revision))}
            explanation={text.restoreHint}
            run={restore}
          >
            <WholeDifference before={now ?? undefined} after={change} />
          </ActionButton>
        )}
      </div>
      {change.deleted && <p>{text.wasDeleted}</p>}
      {!change.deleted && !before && change.version > 1 && (
        <p class="soft">{text.noEarlierValue}</p>
      )}
      {!change.deleted && <WholeDifference before={before} after={change} />}
    </div>
  );
}

/** Loads the rest of truncated values first, because they may differ only there. */
function WholeDifference({ before, after }: { before: KeyState | undefined; after: KeyState }) {
  const { value, problem } = useLive<Uint8Array[]>(
    [after.key, before?.modRevision, after.modRevision],
    async (signal, previous) =>
      previous ?? Promise.all([before, after].map((each) => wholeValue(each, signal))),
  );
  // The same element is not compared again at every reload.
  const difference = useMemo(
    () => value && <Difference before={value[0]!} after={value[1]!} />,
    [value],
  );
  if (problem !== undefined) return <QueryProblem problem={problem} />;
  return difference ?? <p class="soft">{words.value.loading}</p>;
}

async function wholeValue(state: KeyState | undefined, signal: AbortSignal): Promise<Uint8Array> {
  const value = bytesOf(state?.value ?? '');
  if (state === undefined || value.length === state.valueBytes) return value;
  const fields = { key: state.key, revision: state.modRevision, whole: true };
  return bytesOf((await call<{ state: KeyState }>('key', fields, signal)).state.value);
}
