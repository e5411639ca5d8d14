/** The Machines view: the store's machines, and the state and recent changes of Raft groups. */
import { useState } from 'preact/hooks';
import type { MachineState } from '../../src/console/protocol.ts';
import { Choice, Section } from '../parts/basics.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { useQuery } from '../state/query.ts';
import { session } from '../state/session.ts';
import { numberText, timeText, words } from '../words/words.ts';
import { Entry, MachineFields } from './machine-fields.tsx';
import { StoreMachines } from './store-machines.tsx';

export function Machines() {
  const { hasStore = false, hasMachines = false } = session.value ?? {};
  return (
    <div class="stack">
      {hasStore && <StoreMachines isAlone={!hasMachines} />}
      {hasMachines && <Groups />}
    </div>
  );
}

function Groups() {
  const text = words.value;
  const { value: machines, problem } = useQuery<readonly MachineState[]>('machines');
  const [chosen, choose] = useState('');
  if (problem !== undefined) return <QueryProblem problem={problem} />;
  if (machines === undefined) return <p class="empty">{text.loading}</p>;
  const machine = machines.find(({ group }) => group === chosen) ?? machines[0];
  if (machine === undefined) return <p class="empty">{text.noMachines}</p>;
  return (
    <div class="stack">
      {machines.length > 1 && (
        <Choice
          label={text.group}
          options={machines.map(({ group }) => [group, group] as const)}
          chosen={machine.group}
          choose={choose}
        />
      )}
      <div class="columns even">
        <State key={machine.group} machine={machine} />
        <Section title={text.changes}>
          <Commands machine={machine} />
        </Section>
      </div>
    </div>
  );
}

function State({ machine }: { readonly machine: MachineState }) {
  const { group, parts, version } = machine;
  const tools = <span class="soft">{words.value.atVersion(numberText(version))}</span>;
  return (
    <Section title={group} tools={tools}>
      <MachineFields parts={parts} call="machine-part" machine={{ group }} />
    </Section>
  );
}

function Commands({ machine: { commands } }: { readonly machine: MachineState }) {
  const text = words.value;
  if (commands.length === 0) return <p class="empty">{text.noChanges}</p>;
  return (
    <ol class="commands">
      {commands.map(({ index, timeMs, command, changes, omittedChanges }) => (
        <li key={index}>
          <header>
            <strong class="code">{command}</strong>
            <span class="soft">
              {numberText(index)} · {timeText(timeMs)}
            </span>
          </header>
          <ul class="entries code">
            {changes.map((change, at) => (
              <li key={`${change.part} ${change.key ?? at}`}>
                <span class="soft">{change.part}</span>
                {change.removed ? (
                  <del>{change.key ?? text.everything}</del>
                ) : (
                  <Entry name={change.key} value={change.value} />
                )}
              </li>
            ))}
            {omittedChanges > 0 && <li class="soft">{text.andMore(numberText(omittedChanges))}</li>}
          </ul>
        </li>
      ))}
    </ol>
  );
}
