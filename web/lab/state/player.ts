/** The current recording and playback position. */
import { batch, computed, signal } from '@preact/signals';
import { Playback, type StoryLine } from '../../../src/recording/playback.ts';
import type { Recorded, Recording } from '../../../src/recording/recording.ts';
import { paceOf } from './pace.ts';

/** How fast it may go, as a multiple of what can be followed comfortably. */
export const speeds = [0.5, 1, 3, 10] as const;
export type Speed = (typeof speeds)[number];

/** A frame that comes late, because the page was hidden, must not leap. */
const frameMsMax = 100;

/** A recording that goes on while it is played. */
export interface Source {
  /** Up to when it is known what happens. */
  readonly knownMs: number;
  /** Lets it go on up to a time, and to one event more than are there. */
  ask(untilMs: number): Promise<void>;
}

/** What is said of a recording beside its events. */
export type Head = Omit<Recording, 'events'>;

let events: readonly Recorded[] = [];
let source: Source | undefined;

/** Of the recording that is played; undefined where a laboratory runs. */
export const head = signal<Head | undefined>(undefined);
export const playback = signal(new Playback([]));
/** How many events there are; where a laboratory runs, how far the reader has come. */
export const length = signal(0);
/** How many of them have happened. */
export const count = signal(0);
export const timeMs = signal(0);
export const isPlaying = signal(false);
export const speed = signal<Speed>(1);

export const moment = computed(() => playback.value.after(count.value));

/** The lines of the story that can be jumped to. */
export const story = computed<readonly StoryLine[]>(() => {
  // Read first: what a computation does not read does not renew it.
  const seen = length.value;
  return playback.value.story.filter(({ event }) => event <= seen);
});

/** Shows events from where there is something to see. A source adds more to the list. */
export function load(shown: readonly Recorded[], from: Head | Source): void {
  events = shown;
  source = 'ask' in from ? from : undefined;
  batch(() => {
    head.value = 'ask' in from ? undefined : from;
    isPlaying.value = false;
    playback.value = new Playback(events);
    length.value = source === undefined ? events.length : 0;
    goTo(source === undefined ? membersKnownAt() : 0);
  });
}

/** Before the first message there is nobody to be seen yet. */
function membersKnownAt(): number {
  return Math.max(
    0,
    events.findIndex(({ type }) => type === 'sent'),
  );
}

export function goTo(wanted: number): void {
  batch(() => {
    count.value = Math.max(0, Math.min(events.length, wanted));
    length.value = Math.max(length.value, count.value);
    timeMs.value = events[count.value - 1]?.atMs ?? 0;
  });
}

/** Event by event; whoever steps wants to look. */
export async function step(by: 1 | -1): Promise<void> {
  isPlaying.value = false;
  if (count.value + by > events.length) await source?.ask(timeMs.value);
  goTo(count.value + by);
}

export function play(): void {
  if (isPlaying.value) return;
  isPlaying.value = true;
  let lastMs = performance.now();
  const frame = (nowMs: number): void => {
    if (!isPlaying.value) return;
    const passedMs = Math.max(0, Math.min(frameMsMax, nowMs - lastMs));
    lastMs = nowMs;
    advance(passedMs * speed.value);
    requestAnimationFrame(frame);
  };
  requestAnimationFrame(frame);
}

export function pause(): void {
  isPlaying.value = false;
}

function advance(passedMs: number): void {
  const next = events[count.value];
  if (next === undefined && source === undefined) return pause();
  const waysMs = playback.value.messages(moment.value, timeMs.value).map(({ wayMs }) => wayMs);
  const gapMs = (next?.atMs ?? 0) - (events[count.value - 1]?.atMs ?? 0);
  const wantedMs = timeMs.value + passedMs * paceOf(waysMs, gapMs);
  void source?.ask(wantedMs);
  // Where nothing is under way the next event is not to be leapt over.
  const limitMs = waysMs.length === 0 && next !== undefined ? next.atMs : Number.POSITIVE_INFINITY;
  const knownMs = source?.knownMs ?? playback.value.endMs;
  batch(() => {
    timeMs.value = Math.max(timeMs.value, Math.min(wantedMs, limitMs, knownMs));
    count.value = Math.max(count.value, playback.value.countAt(timeMs.value));
    length.value = Math.max(length.value, count.value);
  });
}
