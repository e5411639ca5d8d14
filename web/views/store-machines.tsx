/** The machines of the store, with their sizes and entries. */
import { useState } from 'preact/hooks';
import type { MachinePart, StoredMachine } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { Table } from '../parts/table.tsx';
import { useQuery } from '../state/query.ts';
import { call } from '../state/server.ts';
import { numberText, sizeText, words } from '../words/words.ts';
import { MachineFields } from './machine-fields.tsx';

/** @param isAlone whether the view shows nothing else */
export function StoreMachines({ isAlone }: { readonly isAlone: boolean }) {
  const text = words.value;
  const { value: machines, problem } = useQuery<readonly StoredMachine[]>('store-machines');
  const [chosen, choose] = useState('');
  const shown = machines?.find(({ name }) => name === chosen) ?? machines?.[0];
  if (machines === undefined || shown === undefined) {
    if (problem !== undefined) return <QueryProblem problem={problem} />;
    return isAlone ? <p class="empty">{machines ? text.noStoreMachines : text.loading}</p> : null;
  }
  const columns = [
    { title: text.machine },
    { title: text.machineEntries, isNumber: true },
    { title: text.liveData, isNumber: true },
  ];
  const rows = machines.map(({ name, entries, bytes }) => ({
    key: name,
    cells: [
      <button
        key="name"
        type="button"
        class="revision"
        aria-pressed={name === shown.name}
        onClick={() => choose(name)}
      >
        <span class="code">{name}</span>
      </button>,
      numberText(entries),
      sizeText(bytes),
    ],
  }));
  return (
    <div class="columns even">
      <Section title={text.machines}>
        <QueryProblem problem={problem} />
        <Table columns={columns} rows={rows} />
      </Section>
      <Section key={shown.name} title={shown.name}>
        <MachineFields
          parts={shown.fields}
          latest={shown.revision}
          read={(page) => call<MachinePart>('store-machine-part', { machine: shown.name, ...page })}
        />
      </Section>
    </div>
  );
}
