/** The Machines view: state fields and recent changes of typed state machines. */
import { useEffect, useState } from 'preact/hooks';
import type { MachineEntry, MachinePart, MachineState } from '../../src/console/protocol.ts';
import { Choice, Notice, Section } from '../parts/basics.tsx';
import { problemOf } from '../parts/dialog.tsx';
import { useQuery } from '../state/query.ts';
import { call } from '../state/server.ts';
import { numberText, timeText, words } from '../words/words.ts';

export function Machines() {
  const text = words.value;
  const { value: machines, problem } = useQuery<readonly MachineState[]>('machines');
  const [chosen, choose] = useState('');
  if (problem !== undefined) return <Notice kind="bad">{problem.message}</Notice>;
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
  const text = words.value;
  const { group, parts, version } = machine;
  const [chosen, choose] = useState(parts[0]?.name ?? '');
  const latest = machine.commands[0]?.index;
  return (
    <Section title={group} tools={<span class="soft">{text.atVersion(numberText(version))}</span>}>
      <ul class="parts">
        {parts.map(({ name, kind, size }) => (
          <li key={name}>
            <button
              type="button"
              class="revision"
              aria-pressed={name === chosen}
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
      <StateField key={chosen} group={group} part={chosen} latest={latest} />
    </Section>
  );
}

/** One state field. Reloads after each change, unless the user has loaded more entries. */
function StateField({
  group,
  part,
  latest,
}: {
  readonly group: string;
  readonly part: string;
  readonly latest: number | undefined;
}) {
  const text = words.value;
  const [loaded, setLoaded] = useState<MachinePart>();
  const [hasLoadedMore, setLoadedMore] = useState(false);
  const [problem, setProblem] = useState('');
  const load = async (from: string | undefined, before: readonly MachineEntry[]): Promise<void> => {
    try {
      const fields = { group, part, ...(from === undefined ? {} : { from }) };
      const { entries, ...rest } = await call<MachinePart>('machine-part', fields);
      setLoaded({ entries: [...before, ...entries], ...rest });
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
  return (
    <>
      <ol class="entries code">
        {entries.map((entry, at) => (
          <li key={entry.key ?? at}>
            <Entry entry={entry} />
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

function Entry({ entry: { key, value } }: { readonly entry: MachineEntry }) {
  return (
    <>
      {key !== undefined && <span class="entry-key">{key}</span>}
      {value !== undefined && <span>{value}</span>}
    </>
  );
}

function Commands({ machine: { commands } }: { readonly machine: MachineState }) {
  const text = words.value;
  if (commands.length === 0) return <p class="empty">{text.noChanges}</p>;
  return (
    <ol class="commands">
      {commands.map(({ index, timeMs, command, changes }) => (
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
                  <Entry entry={change} />
                )}
              </li>
            ))}
          </ul>
        </li>
      ))}
    </ol>
  );
}
