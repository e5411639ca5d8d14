/** Members in the diagram. Role, term, vote and health do not rely on colour alone. */
import type { MemberMoment } from '../../../src/recording/moment.ts';
import type { Point } from '../geometry.ts';
import { isSelected, select } from '../state/selected.ts';
import { words } from '../words/words.ts';
import { onPress } from './press.ts';

export function Members({
  positions,
  radius,
  members,
}: {
  readonly positions: ReadonlyMap<string, Point>;
  readonly radius: number;
  readonly members: readonly MemberMoment[];
}) {
  return (
    <g>
      {members.map((member) => (
        <Member
          key={member.name}
          member={member}
          at={positions.get(member.name)!}
          radius={radius}
          votes={votesFor(member, members)}
        />
      ))}
    </g>
  );
}

interface Votes {
  readonly got: number;
  readonly voters: number;
}

/** A candidate's vote count, or undefined for other roles. */
function votesFor(
  { name, role, term, voters }: MemberMoment,
  members: readonly MemberMoment[],
): Votes | undefined {
  if (role !== 'candidate') return undefined;
  const got = members.filter((each) => each.term === term && each.vote === name).length;
  return { got, voters: voters.length || members.length };
}

function Member({
  member,
  at,
  radius,
  votes,
}: {
  readonly member: MemberMoment;
  readonly at: Point;
  readonly radius: number;
  readonly votes: Votes | undefined;
}) {
  const text = words.value;
  const { name, process, role, term } = member;
  const isRunning = process === 'running';
  const status = isRunning && role !== undefined ? text.role[role] : text.process[process];
  const vote = voteText(member, votes);
  const label = [name, status, text.term(term), vote].filter((part) => part !== '').join(', ');
  const styleClass = isRunning ? (role ?? 'unknown') : process;
  return (
    // biome-ignore lint/a11y/useSemanticElements: SVG cannot contain HTML buttons.
    <g
      class={`member ${styleClass}`}
      transform={`translate(${at.x} ${at.y})`}
      role="button"
      tabindex={0}
      aria-label={label}
      aria-pressed={isSelected({ member: name })}
      {...onPress(() => select({ member: name }))}
    >
      <circle class="halo" r={radius + 6} />
      <circle class="body" r={radius} />
      {votes !== undefined && <VoteArcs votes={votes} radius={radius + 5} />}
      <text class="member-name" y={-2}>
        {name}
      </text>
      <text class="member-term" y={14}>
        {text.term(term)}
      </text>
      {process === 'paused' && (
        <path class="mark-paused" d={`M-4 ${-radius + 6}v8M4 ${-radius + 6}v8`} />
      )}
      <text class="member-standing" y={radius + 18}>
        {status}
      </text>
      <text class="member-vote" y={radius + 32}>
        {vote}
      </text>
    </g>
  );
}

function voteText({ vote, role }: MemberMoment, votes: Votes | undefined): string {
  const text = words.value;
  if (votes !== undefined) return text.votes(votes.got, votes.voters);
  return vote === null || role === 'learner' ? '' : text.votedFor(vote);
}

/** One arc per voter, highlighted for each vote received. */
function VoteArcs({ votes, radius }: { readonly votes: Votes; readonly radius: number }) {
  const each = (2 * Math.PI) / votes.voters;
  const gap = 0.12;
  return (
    <g class="votes">
      {Array.from({ length: votes.voters }, (_, at) => {
        const [from, to] = [at * each + gap, (at + 1) * each - gap].map((angle) => {
          return `${radius * Math.sin(angle)} ${-radius * Math.cos(angle)}`;
        });
        const isLong = each - 2 * gap > Math.PI ? 1 : 0;
        return (
          <path
            key={from}
            class={at < votes.got ? 'got' : ''}
            d={`M${from}A${radius} ${radius} 0 ${isLong} 1 ${to}`}
          />
        );
      })}
    </g>
  );
}
