/** The prefixes, queues and topics that use the most space. */
import type { SpaceUsage } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { Table } from '../parts/table.tsx';
import { useQuery } from '../state/query.ts';
import { sizeText, words } from '../words/words.ts';

export function SpaceTable() {
  const text = words.value;
  const { value, problem } = useQuery<{ readonly usage?: SpaceUsage }>('space');
  const { largest = [], isPartial = false } = value?.usage ?? {};
  if (largest.length === 0 && problem === undefined) return null;
  const rows = largest.map(({ kind, name, bytes }) => ({
    key: `${kind} ${name}`,
    cells: [
      <>
        {text.spaceUser[kind]} <span class="code">{name}</span>
      </>,
      sizeText(bytes),
    ],
  }));
  return (
    <Section title={isPartial ? text.spaceCounting : text.space}>
      <QueryProblem problem={problem} />
      {rows.length > 0 && (
        <Table columns={[{ title: text.usedBy }, { title: text.liveData }]} rows={rows} />
      )}
    </Section>
  );
}
