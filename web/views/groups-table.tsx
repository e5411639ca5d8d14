/** Raft groups and their leaders, shown if the store's group is not the only one. */
import { Section } from '../parts/basics.tsx';
import { Table } from '../parts/table.tsx';
import { members, reports } from '../state/live.ts';
import { numberText, words } from '../words/words.ts';

export function Groups() {
  const text = words.value;
  const found = new Map<string, ReturnType<typeof memberStates>>();
  for (const { groups } of reports.value.values()) {
    for (const { name } of groups) if (!found.has(name)) found.set(name, memberStates(name));
  }
  if (found.size === 0 || (found.size === 1 && found.has('kv'))) return null;
  const rows = [...found]
    .sort(([a], [b]) => a.localeCompare(b))
    .map(([name, states]) => {
      const newest = states.reduce((a, b) => (b.group.term > a.group.term ? b : a)).group;
      const leaderName = members.value.find(({ number }) => number === newest.leader)?.name;
      return {
        key: name,
        cells: [
          <span key="name" class="code">
            {name}
          </span>,
          leaderName ?? <span class="bad">{text.noLeader}</span>,
          numberText(newest.term),
          numberText(Math.max(...states.map(({ group }) => group.commitIndex))),
          states.map(({ member, group }) => (
            <span key={member} class={group.quarantined ? 'place bad' : 'place'}>
              {member} {group.quarantined ? text.quarantined : numberText(group.appliedIndex)}
            </span>
          )),
        ],
      };
    });
  return (
    <Section title={text.groups}>
      <Table
        columns={[
          { title: text.group },
          { title: text.leader },
          { title: text.term, isNumber: true },
          { title: text.committed, isNumber: true },
          { title: text.applied },
        ]}
        rows={rows}
      />
    </Section>
  );
}

/** Each member's state in the group. */
function memberStates(name: string) {
  return members.value
    .flatMap(({ number, name: member }) => {
      const group = reports.value.get(number)?.groups.find((each) => each.name === name);
      return group === undefined ? [] : [{ member, group }];
    })
    .sort((a, b) => a.member.localeCompare(b.member));
}
