/** The members' logs, aligned by index. */
import type { MemberMoment } from '../../../src/recording/moment.ts';
import { Section } from '../../parts/basics.tsx';
import { moment } from '../state/player.ts';
import { isNarrow } from '../state/screen.ts';
import { words } from '../words/words.ts';
import { shownMembers } from './picture.tsx';

export function Logs() {
  const text = words.value;
  const members = shownMembers(moment.value).filter(({ process }) => process !== 'removed');
  const indexes = lastIndexes(members, isNarrow.value ? 5 : 10);
  return (
    <Section title={text.logs}>
      {indexes.length === 0 ? (
        <p class="empty">{text.noEntries}</p>
      ) : (
        <table class="logs">
          <thead>
            <tr>
              <td />
              {indexes.map((index) => (
                <th key={index} scope="col">
                  {index}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {members.map((member) => (
              <tr key={member.name}>
                <th scope="row">{member.name}</th>
                {indexes.map((index) => (
                  <Entry key={index} member={member} index={index} />
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <p class="small soft">{text.logsKey}</p>
    </Section>
  );
}

function Entry({ member, index }: { readonly member: MemberMoment; readonly index: number }) {
  const { log, commit } = member;
  const entry = log.entries[index - log.first];
  if (entry === undefined) return <td />;
  const isCommitted = index <= commit;
  return (
    <td
      class={isCommitted ? 'entry committed' : 'entry'}
      title={words.value.entry(index, entry.term, entry.text, isCommitted)}
    >
      <small>{entry.term}</small>
      <span>{abbreviate(entry.text)}</span>
      {isCommitted && <span class="unseen">{words.value.committed}</span>}
    </td>
  );
}

/** A window of `size` consecutive log indexes that includes the highest index of any log. */
function lastIndexes(members: readonly MemberMoment[], size: number): readonly number[] {
  const filled = members.filter(({ log }) => log.entries.length > 0);
  if (filled.length === 0) return [];
  const last = Math.max(...filled.map(({ log }) => log.first + log.entries.length - 1));
  const first = Math.max(last - size + 1, Math.min(...filled.map(({ log }) => log.first)));
  return Array.from({ length: size }, (_, at) => first + at);
}

/** Shortens a command to fit a cell: a long one is reduced to its argument values. */
function abbreviate(command: string): string {
  if (command.length <= 9) return command;
  const values = [...command.matchAll(/\w+: ("[^"]*"|[^\s,{}]+)/g)].map(([, value = '']) => value);
  if (values.length === 0) return command;
  return values
    .map((value) => value.replace(/^"(.*)"$/, '$1'))
    .join(values.length === 2 ? '=' : ' ');
}
