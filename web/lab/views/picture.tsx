/** The cluster diagram: members, links and messages. */
import type { MemberMoment, Moment } from '../../../src/recording/moment.ts';
import { narrowFrame, positionsOf, wideFrame } from '../geometry.ts';
import { moment } from '../state/player.ts';
import { isNarrow } from '../state/screen.ts';
import { words } from '../words/words.ts';
import { Links } from './links.tsx';
import { Members } from './members.tsx';
import { Legend, Messages } from './messages.tsx';

export function Picture() {
  const now = moment.value;
  const frame = isNarrow.value ? narrowFrame : wideFrame;
  const members = shownMembers(now);
  const positions = positionsOf(
    members.map(({ name }) => name),
    frame,
  );
  return (
    <figure class="picture">
      {/* biome-ignore lint/a11y/useSemanticElements: SVG cannot contain a fieldset. */}
      <svg
        viewBox={`0 0 ${frame.width} ${frame.height}`}
        role="group"
        aria-label={words.value.cluster}
      >
        <Links positions={positions} radius={frame.radius} now={now} />
        <Messages positions={positions} radius={frame.radius} />
        <Members positions={positions} radius={frame.radius} members={members} />
      </svg>
      <Legend />
    </figure>
  );
}

/** Sorted by name, so that each member's position is stable. */
export function shownMembers({ members }: Moment): readonly MemberMoment[] {
  return [...members.values()].sort((a, b) =>
    a.name.localeCompare(b.name, 'en', { numeric: true }),
  );
}
