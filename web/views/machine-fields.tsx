/** The state fields of a machine, and the entries of the chosen one. */
import { useEffect, useState } from 'preact/hooks';
import type { MachineEntry, MachinePart, MachineState } from '../../src/console/protocol.ts';
import { Notice } from '../parts/basics.tsx';
import { problemOf } from '../parts/dialog.tsx';
import { numberText, words } from '../words/words.ts';

type Field = MachineState['parts'][number];

interface Source {
  /** Changes whenever the state does. */
  readonly latest: number | undefined;
  readonly read: (page: { readonly part: string; readonly from?: string }) => Promise<MachinePart>;
}

export function MachineFields({ parts, ...source }: Source & { readonly parts: readonly Field[] }) {
  const text = words.value;
  const [chosen, choose] = useState('');
  const shown = parts.find(({ name }) => name === chosen) ?? parts[0];
  return (
    <>
      <ul class="parts">
        {parts.map(({ name, kind, size }) => (
          <li key={name}>
            <button
              type="button"
              class="revision"
              aria-pressed={name === shown?.name}
              onClick={() => choose(name)}
            >
              <span class="code">{name}</span>
              <span class="soft">
                {text.partKinds[kind]}
                {kind !== 'cell' && kind !== 'plain' && ` · ${numberText(size)}`}
              </span>
            </button>
          </li>
        ))}
      </ul>
      {shown !== undefined && <StateField key={shown.name} field={shown} {...source} />}
    </>
  );
}

/** One state field. Reloads after each change, unless the user has loaded more entries. */
function StateField({ field, latest, read }: Source & { readonly field: Field }) {
  const text = words.value;
  const [loaded, setLoaded] = useState<MachinePart>();
  const [hasLoadedMore, setLoadedMore] = useState(false);
  const [problem, setProblem] = useState('');
  const load = async (from: string | undefined, before: readonly MachineEntry[]): Promise<void> => {
    try {
      const { entries, ...rest } = await read({
        part: field.name,
        ...(from === undefined ? {} : { from }),
      });
      setLoaded({ entries: [...before, ...entries], ...rest });
      setProblem('');
    } catch (error) {
      setProblem(problemOf(error));
    }
  };
  useEffect(() => {
    if (!hasLoadedMore) void load(undefined, []);
  }, [latest]);
  if (problem !== '') return <Notice kind="bad">{problem}</Notice>;
  if (loaded === undefined) return <p class="soft">{text.loading}</p>;
  const { entries, next } = loaded;
  if (entries.length === 0) return <p class="empty">{text.emptyPart}</p>;
  const hasKeys = field.kind !== 'list' && field.kind !== 'cell';
  return (
    <>
      <ol class="entries code">
        {entries.map(({ key, value }, at) => (
          <li key={key ?? at}>
            <Entry
              name={hasKeys ? key : undefined}
              value={field.kind === 'set' ? undefined : value}
            />
          </li>
        ))}
      </ol>
      {next !== undefined && (
        <button
          type="button"
          class="button"
          onClick={() => {
            setLoadedMore(true);
            void load(next, entries);
          }}
        >
          {text.more}
        </button>
      )}
    </>
  );
}

export function Entry({ name, value }: Readonly<Record<'name' | 'value', string | undefined>>) {
  return (
    <>
      {name !== undefined && <span class="entry-key">{name}</span>}
      {value !== undefined && <span>{value}</span>}
    </>
  );
}
