/** Network links, which can be cut or slowed. */
import { linkKey, type Moment } from '../../../src/recording/moment.ts';
import type { LinkFact } from '../../../src/recording/recording.ts';
import { type Point, pointOn, segmentBetween } from '../geometry.ts';
import { isSelected, select } from '../state/selected.ts';
import { words } from '../words/words.ts';
import { onPress } from './press.ts';

type LinkState = LinkFact['state'];

/** The state of the directed link between two members, taking partitions into account. */
export function linkState({ links, sides }: Moment, from: string, to: string): LinkState {
  const isPartitioned =
    sides.length > 1 &&
    sides.findIndex((side) => side.includes(from)) !== sides.findIndex((side) => side.includes(to));
  return isPartitioned ? 'cut' : (links.get(linkKey(from, to))?.state ?? 'whole');
}

export function Links({
  positions,
  radius,
  now,
}: {
  readonly positions: ReadonlyMap<string, Point>;
  readonly radius: number;
  readonly now: Moment;
}) {
  const names = [...positions.keys()];
  const pairs = names.flatMap((a, at) => names.slice(at + 1).map((b) => [a, b] as const));
  return (
    <g>
      {pairs.map((pair) => (
        <Link key={pair.join(' ')} pair={pair} positions={positions} radius={radius} now={now} />
      ))}
    </g>
  );
}

function Link({
  pair,
  positions,
  radius,
  now,
}: {
  readonly pair: readonly [string, string];
  readonly positions: ReadonlyMap<string, Point>;
  readonly radius: number;
  readonly now: Moment;
}) {
  const text = words.value;
  const [a, b] = pair;
  const segment = segmentBetween(positions.get(a)!, positions.get(b)!, { radius });
  const forward = linkState(now, a, b);
  const back = linkState(now, b, a);
  const middle = pointOn(segment, 0.5);
  const states =
    forward === back
      ? text.linkState[forward]
      : `${text.linkState[forward]}, ${text.linkState[back]}`;
  const wholeLine = line(segment[0], segment[1]);
  return (
    // biome-ignore lint/a11y/useSemanticElements: SVG cannot contain HTML buttons.
    <g
      class="way"
      role="button"
      tabindex={0}
      aria-label={`${text.link(a, b)}: ${states}`}
      aria-pressed={isSelected({ between: pair })}
      {...onPress(() => select({ between: pair }))}
    >
      <path class="reach" d={wholeLine} />
      {/* Each half shows the state of the outgoing link of the member that it touches. */}
      <path class={forward} d={line(segment[0], middle)} />
      <path class={back} d={line(segment[1], middle)} />
      {(forward === 'cut' || back === 'cut') && <CutMark segment={segment} />}
    </g>
  );
}

/** Two slashes that mark a cut link. */
function CutMark({ segment }: { readonly segment: readonly [Point, Point] }) {
  const [begin, end] = segment;
  const angle = (Math.atan2(end.y - begin.y, end.x - begin.x) * 180) / Math.PI;
  const { x, y } = pointOn(segment, 0.5);
  return (
    <g class="break" transform={`translate(${x} ${y}) rotate(${angle})`}>
      <rect x={-5} y={-4} width={10} height={8} />
      <path d="M-6 8L-3 -8M3 8L6 -8" />
    </g>
  );
}

function line(from: Point, to: Point): string {
  return `M${from.x} ${from.y}L${to.x} ${to.y}`;
}
