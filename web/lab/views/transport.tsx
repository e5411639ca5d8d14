/** Playback controls: scrubber, play, pause and jumps to key events. */

import { Choice } from '../../parts/basics.tsx';
import {
  count,
  goTo,
  isPlaying,
  length,
  pause,
  play,
  type Speed,
  speed,
  speeds,
  step,
  story,
  timeMs,
} from '../state/player.ts';
import { words } from '../words/words.ts';

export function Transport() {
  const text = words.value;
  const leaders = story.value.filter(({ kind }) => kind === 'leader').map(({ event }) => event);
  const violation = story.value.find(({ kind }) => kind === 'violation')?.event;
  const before = leaders.findLast((event) => event < count.value);
  const after = leaders.find((event) => event > count.value);
  const jump = (event: number | undefined): void => {
    pause();
    if (event !== undefined) goTo(event);
  };
  return (
    <div class="transport">
      <Scrubber />
      <div class="tools">
        <IconButton label={text.back} icon="M11 3L4 8l7 5zM3 3v10" press={() => void step(-1)} />
        <button
          type="button"
          class="button main play"
          onClick={() => (isPlaying.value ? pause() : play())}
        >
          <Icon path={isPlaying.value ? 'M5 3v10M11 3v10' : 'M4 2.5L13 8l-9 5.5z'} />
          {isPlaying.value ? text.pause : text.play}
        </button>
        <IconButton label={text.forward} icon="M5 3l7 5-7 5zM13 3v10" press={() => void step(1)} />
        <Choice
          label={text.speed}
          options={speeds.map((each) => [String(each), `${each === 0.5 ? '½' : each}×`] as const)}
          chosen={String(speed.value)}
          choose={(name) => {
            speed.value = Number(name) as Speed;
          }}
        />
        <span class="jumps">
          {leaders.length > 0 && (
            <>
              <IconButton
                label={text.previousLeader}
                icon="M10 3L5 8l5 5"
                isOutline
                isDisabled={before === undefined}
                press={() => jump(before)}
              />
              <span aria-hidden="true">{text.leaderChange}</span>
              <IconButton
                label={text.nextLeader}
                icon="M6 3l5 5-5 5"
                isOutline
                isDisabled={after === undefined}
                press={() => jump(after)}
              />
            </>
          )}
          {violation !== undefined && (
            <button type="button" class="button danger" onClick={() => jump(violation)}>
              {text.toViolation}
            </button>
          )}
        </span>
      </div>
    </div>
  );
}

function Scrubber() {
  const text = words.value;
  const all = length.value;
  const where = text.eventOf(String(count.value), String(all));
  return (
    <div class="scrubber">
      <input
        type="range"
        min={0}
        max={all}
        value={count.value}
        aria-label={text.position}
        aria-valuetext={`${secondsText(timeMs.value)}, ${where}`}
        onInput={(event) => {
          pause();
          goTo(Number(event.currentTarget.value));
        }}
      />
      <div class="marks" aria-hidden="true">
        {story.value
          .filter(({ kind }) => kind === 'leader' || kind === 'violation')
          .map(({ event, kind }) => (
            <i key={event} class={kind} style={{ left: `${(100 * event) / Math.max(1, all)}%` }} />
          ))}
      </div>
      <p class="small soft">
        <span>{secondsText(timeMs.value)}</span>
        <span>{where}</span>
      </p>
    </div>
  );
}

/** Formats elapsed time as seconds with millisecond precision. */
export function secondsText(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`;
}

function IconButton({
  label,
  icon,
  isOutline = false,
  isDisabled = false,
  press,
}: {
  readonly label: string;
  readonly icon: string;
  /** Draws the icon as an outline instead of a filled shape. */
  readonly isOutline?: boolean;
  readonly isDisabled?: boolean;
  readonly press: () => void;
}) {
  return (
    <button
      type="button"
      class={isOutline ? 'button plain' : 'button'}
      aria-label={label}
      title={label}
      disabled={isDisabled}
      onClick={press}
    >
      <Icon path={icon} isOutline={isOutline} />
    </button>
  );
}

function Icon({
  path,
  isOutline = false,
}: {
  readonly path: string;
  readonly isOutline?: boolean;
}) {
  return (
    <svg class={isOutline ? 'icon open' : 'icon'} viewBox="0 0 16 16" aria-hidden="true">
      <path d={path} />
    </svg>
  );
}
