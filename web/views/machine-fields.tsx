/** The state fields of a machine, and the entries of the chosen one. */
import { useState } from 'preact/hooks';
import type { MachinePart, MachineState } from '../../src/console/protocol.ts';
import { QueryProblem } from '../parts/query-problem.tsx';
import { useGrowing } from '../state/query.ts';
import type { Fields } from '../state/server.ts';
import { numberText, words } from '../words/words.ts';

type Field = MachineState['parts'][number];

interface Source {
  /** The call that reads a field's entries, and the arguments that name the machine. */
  readonly call: string;
  readonly machine: Fields;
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

function StateField({ field, call, machine }: Source & { readonly field: Field }) {
  const text = words.value;
  const [key, setKey] = useState('');
  const fields = { ...machine, part: field.name, key: key || undefined };
  const { value: pages, problem, more } = useGrowing<MachinePart>(call, fields, 'from');
  const entries = pages?.flatMap((page) => page.entries) ?? [];
  const hasKeys = field.kind === 'map' || field.kind === 'ordered-map' || field.kind === 'set';
  return (
    <>
      {hasKeys && (
        <input
          class="input code"
          type="search"
          autocomplete="off"
          aria-label={text.findEntry}
          placeholder={text.findEntry}
          onInput={(event) => setKey(event.currentTarget.value)}
        />
      )}
      <QueryProblem problem={problem} />
      {entries.length === 0 && problem === undefined && (
        <p class="empty">
          {pages === undefined ? text.loading : key ? text.noEntry : text.emptyPart}
        </p>
      )}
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
      {more !== undefined && (
        <div class="tools">
          <button type="button" class="button" onClick={more}>
            {text.more}
          </button>
          <span class="soft">
            {text.ofTotal(numberText(entries.length), numberText(field.size))}
          </span>
        </div>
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
