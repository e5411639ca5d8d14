/** Recent commands, their results and the resulting state. */
import type { MemberMoment } from '../../../src/recording/moment.ts';
import { Section } from '../../parts/basics.tsx';
import { moment } from '../state/player.ts';
import { selected } from '../state/selected.ts';
import { words } from '../words/words.ts';

const shownMax = 6;

export function Commands() {
  const text = words.value;
  const member = memberShown();
  return (
    <Section title={text.commands}>
      {member === undefined ? (
        <p class="soft">{text.noCommands}</p>
      ) : (
        <>
          <p class="small soft">{text.commandsOf(member.name)}</p>
          <ol class="applied">
            {member.commands.slice(-shownMax).map(({ index, command, answer }) => (
              <li key={index}>
                <span class="soft">{index}</span>
                <code>{command}</code>
                <code class="answer">{answer}</code>
              </li>
            ))}
          </ol>
          {member.state !== undefined && (
            <figure class="machine-state">
              <figcaption class="small soft">{text.state}</figcaption>
              <pre>{member.state}</pre>
            </figure>
          )}
        </>
      )}
    </Section>
  );
}

/** The selected member, or by default the one with the highest applied index. */
function memberShown(): MemberMoment | undefined {
  const members = [...moment.value.members.values()].filter(({ commands }) => commands.length > 0);
  const chosen = selected.value;
  const own = members.find(({ name }) => chosen && 'member' in chosen && chosen.member === name);
  return own ?? members.reduce<MemberMoment | undefined>(mostApplied, undefined);
}

function mostApplied(a: MemberMoment | undefined, b: MemberMoment): MemberMoment {
  return a !== undefined && a.applied >= b.applied ? a : b;
}
