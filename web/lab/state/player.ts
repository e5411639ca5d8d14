/** The current recording and playback position. */
import { batch, computed, signal } from '@preact/signals';
import { Playback, type StoryLine } from '../../../src/recording/playback.ts';
import type { Recorded, Recording } from '../../../src/recording/recording.ts';
import { paceOf } from './pace.ts';

/** Playback speeds, as multiples of a pace that is comfortable to follow. */
export const speeds = [0.5, 1, 3, 10] as const;
export type Speed = (typeof speeds)[number];

/** Caps the time per animation frame, so that playback does not jump after the tab was hidden. */
const frameMsMax = 100;

/** A live recording, which grows while it is played. */
export interface Source {
  /** The time up to which events have been generated. */
  readonly knownMs: number;
  /** Generates events up to `untilMs`, and tries to get at least one event ahead of playback. */
  ask(untilMs: number): Promise<void>;
}

/** A recording's metadata. */
export type Head = Omit<Recording, 'events'>;

let events: readonly Recorded[] = [];
let source: Source | undefined;

/** The current recording's metadata, or undefined during a live simulation. */
export const head = signal<Head | undefined>(undefined);
export const playback = signal(new Playback([]));
/** The number of events. In a live simulation, the furthest position played so far. */
export const length = signal(0);
/** The playback position, as the number of events played. */
export const count = signal(0);
export const timeMs = signal(0);
export const isPlaying = signal(false);
export const speed = signal<Speed>(1);

export const moment = computed(() => playback.value.after(count.value));

/** The entries of the event list that the user can seek to. */
export const story = computed<readonly StoryLine[]>(() => {
  // Read `length` unconditionally: a computed signal only tracks the signals that it reads.
  const seen = length.value;
  return playback.value.story.filter(({ event }) => event <= seen);
});

/** Loads events and seeks to the initial position. A live source appends to `shown` later. */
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

/** The index of the first message event. Before it, there are no members to draw. */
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

/** Pauses playback and moves one event forward or back. */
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
    const elapsedMs = Math.max(0, Math.min(frameMsMax, nowMs - lastMs));
    lastMs = nowMs;
    advance(elapsedMs * speed.value);
    requestAnimationFrame(frame);
  };
  requestAnimationFrame(frame);
}

export function pause(): void {
  isPlaying.value = false;
}

function advance(elapsedMs: number): void {
  const next = events[count.value];
  if (next === undefined && source === undefined) return pause();
  const latenciesMs = playback.value.messages(moment.value, timeMs.value).map(({ wayMs }) => wayMs);
  const gapMs = (next?.atMs ?? 0) - (events[count.value - 1]?.atMs ?? 0);
  const wantedMs = timeMs.value + elapsedMs * paceOf(latenciesMs, gapMs);
  void source?.ask(wantedMs);
  // With no message in flight, playback is fast and must not skip past the next event.
  const limitMs =
    latenciesMs.length === 0 && next !== undefined ? next.atMs : Number.POSITIVE_INFINITY;
  const knownMs = source?.knownMs ?? playback.value.endMs;
  batch(() => {
    timeMs.value = Math.max(timeMs.value, Math.min(wantedMs, limitMs, knownMs));
    count.value = Math.max(count.value, playback.value.countAt(timeMs.value));
    length.value = Math.max(length.value, count.value);
  });
}
