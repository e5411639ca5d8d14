/** The machines of the store, with their sizes and entries. */
import { useState } from 'preact/hooks';
import type { Paged, StoredMachine } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { Pages, usePages } from '../parts/pages.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { Table } from '../parts/table.tsx';
import { numberText, sizeText, words } from '../words/words.ts';
import { MachineFields } from './machine-fields.tsx';

/** @param isAlone whether the view shows nothing else */
export function StoreMachines({ isAlone }: { readonly isAlone: boolean }) {
  const text = words.value;
  const pages = usePages<Paged<StoredMachine>>('store-machines');
  const { problem, value: { items: machines } = {} } = pages;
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
        <Pages pages={pages} empty={text.noStoreMachines}>
          {() => <Table columns={columns} rows={rows} />}
        </Pages>
      </Section>
      <Section key={shown.name} title={shown.name}>
        <MachineFields
          parts={shown.fields}
          call="store-machine-part"
          machine={{ machine: shown.name }}
        />
      </Section>
    </div>
  );
}
