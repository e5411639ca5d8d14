/** The prefixes, queues and topics that use the most space. */
import type { SpaceUsage } from '../../src/console/protocol.ts';
import { Section } from '../parts/basics.tsx';
import { Table } from '../parts/table.tsx';
import { useQuery } from '../state/query.ts';
import { sizeText, words } from '../words/words.ts';

export function SpaceTable() {
  const text = words.value;
  const usage = useQuery<{ readonly usage?: SpaceUsage }>('space').value?.usage;
  if (usage === undefined || usage.largest.length === 0) return null;
  const rows = usage.largest.map(({ kind, name, bytes }) => ({
    key: `${kind} ${name}`,
    cells: [
      <>
        {text.spaceUser[kind]} <span class="code">{name}</span>
      </>,
      sizeText(bytes),
    ],
  }));
  return (
    <Section title={usage.isPartial ? text.spaceCounting : text.space}>
      <Table columns={[{ title: text.usedBy }, { title: text.liveData }]} rows={rows} />
    </Section>
  );
}
