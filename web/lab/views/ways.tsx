/** Network links, which can be cut or slowed. */
import { linkKey, type Moment } from '../../../src/recording/moment.ts';
import type { LinkFact } from '../../../src/recording/recording.ts';
import { type Point, pointOn, wayBetween } from '../geometry.ts';
import { isSelected, select } from '../state/selected.ts';
import { words } from '../words/words.ts';
import { onPress } from './press.ts';

type Way = LinkFact['state'];

/** The state of the directed link between two members, taking partitions into account. */
export function wayState({ links, sides }: Moment, from: string, to: string): Way {
  const isParted =
    sides.length > 1 &&
    sides.findIndex((side) => side.includes(from)) !== sides.findIndex((side) => side.includes(to));
  return isParted ? 'cut' : (links.get(linkKey(from, to))?.state ?? 'whole');
}

export function Ways({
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
        <Way key={pair.join(' ')} pair={pair} positions={positions} radius={radius} now={now} />
      ))}
    </g>
  );
}

function Way({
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
  const way = wayBetween(positions.get(a)!, positions.get(b)!, { radius });
  const there = wayState(now, a, b);
  const back = wayState(now, b, a);
  const middle = pointOn(way, 0.5);
  const states = there === back ? text.way[there] : `${text.way[there]}, ${text.way[back]}`;
  const wholeLine = line(way[0], way[1]);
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
      {/* Each half shows the direction that starts at its end. */}
      <path class={there} d={line(way[0], middle)} />
      <path class={back} d={line(way[1], middle)} />
      {(there === 'cut' || back === 'cut') && <Break way={way} />}
    </g>
  );
}

/** Two slashes that mark a cut link. */
function Break({ way }: { readonly way: readonly [Point, Point] }) {
  const [begin, end] = way;
  const angle = (Math.atan2(end.y - begin.y, end.x - begin.x) * 180) / Math.PI;
  const { x, y } = pointOn(way, 0.5);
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
