/** In-flight messages. Requests are filled shapes, and responses are hollow. */
import type { MessageFact } from '../../../src/recording/recording.ts';
import { type Point, pointOn, segmentBetween } from '../geometry.ts';
import { moment, playback, timeMs } from '../state/player.ts';
import { prefersReducedMotion } from '../state/screen.ts';
import { words } from '../words/words.ts';

type Kind = (MessageFact & { type: 'sent' })['kind'];

const marks: Readonly<Record<Kind, string>> = {
  vote: 'M0 -7L7 0L0 7L-7 0Z',
  'vote-answer': 'M0 -6L6 0L0 6L-6 0Z',
  append: 'M-6 -5H6V5H-6Z',
  'append-answer': 'M-5 -4H5V4H-5Z',
  heartbeat: 'M-3.5 0a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0 -7 0Z',
  snapshot: 'M-9 -7H9V7H-9ZM-9 -2H9M-9 2H9',
  other: 'M-2.5 0a2.5 2.5 0 1 0 5 0a2.5 2.5 0 1 0 -5 0Z',
};

/** The fraction of its path that a dropped message travels. */
const lostAt = 0.6;

export function Messages({
  positions,
  radius,
}: {
  readonly positions: ReadonlyMap<string, Point>;
  readonly radius: number;
}) {
  const messages = playback.value.messages(moment.value, timeMs.value);
  return (
    // biome-ignore lint/a11y/noAriaHiddenOnFocusable: nothing in it can be focused.
    <g class="messages" aria-hidden="true">
      {messages.map(({ message, from, to, kind, text, fraction, lost }) => {
        const [begin, end] = [positions.get(from), positions.get(to)];
        if (begin === undefined || end === undefined) return null;
        const segment = segmentBetween(begin, end, { radius, aside: 6 });
        const { x, y } = pointOn(
          segment,
          prefersReducedMotion.value ? 0.4 : fraction * (lost ? lostAt : 1),
        );
        const isGone = lost && fraction > 0.8;
        return (
          <g key={message} transform={`translate(${x} ${y})`}>
            <title>{text}</title>
            <path
              class={isGone ? 'gone' : kind}
              d={isGone ? 'M-5 -5L5 5M5 -5L-5 5' : marks[kind]}
            />
          </g>
        );
      })}
    </g>
  );
}

const legendKinds = [
  'vote',
  'vote-answer',
  'append',
  'append-answer',
  'heartbeat',
  'snapshot',
] as const;

export function Legend() {
  const text = words.value;
  return (
    <figcaption>
      <ul class="legend" aria-label={text.legend}>
        {legendKinds.map((kind) => (
          <li key={kind}>
            <svg class="messages" viewBox="-10 -8 20 16" aria-hidden="true">
              <path class={kind} d={marks[kind]} />
            </svg>
            {text.message[kind]}
          </li>
        ))}
      </ul>
    </figcaption>
  );
}
