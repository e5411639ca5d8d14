/** The active tour and its step. Playback pauses at each new step. */
import { batch, computed, effect } from '@preact/signals';
import type { TourName } from '../tours/en.ts';
import { TourProgress } from '../tours/progress.ts';
import { tours } from '../tours/tours.ts';
import { enter, session, tour } from './laboratory.ts';
import { count, goTo, isPlaying, pause, playback } from './player.ts';
import { selected } from './selected.ts';

export interface ActiveTour {
  readonly name: TourName;
  readonly step: number;
}

const progress = computed(
  () => tour.value && new TourProgress(tours[tour.value].steps, playback.value),
);
const step = computed(() => progress.value?.stepAt(count.value));

export const activeTour = computed<ActiveTour | undefined>(
  () => tour.value && { name: tour.value, step: step.value! },
);

export const startTour = (name: TourName): Promise<void> =>
  enter(tours[name].session, { tour: name });

/** Returns to the start of the previous step, and forgets the later actions. A detour can leave a step without an end. */
export function repeatPreviousStep(): Promise<void> {
  const events = progress.value!.ends[step.value! - 2];
  const atMs = events === undefined ? -1 : playback.value.event(events - 1).atMs;
  const actions = session.value!.actions.filter((action) => action.atMs <= atMs);
  return enter({ ...session.value!, actions }, { events, tour: tour.value });
}

export function endTour(): void {
  tour.value = undefined;
}

let shown: number | undefined;
effect(() => {
  const before = shown;
  shown = step.value;
  if (before === undefined || shown === undefined || shown <= before) return;
  // A frame can play many events, but the text describes the first that ended the step.
  const end = isPlaying.peek() ? progress.peek()!.ends[before] : undefined;
  // After the action that ended the step has resumed playback.
  queueMicrotask(() =>
    batch(() => {
      pause();
      selected.value = undefined;
      if (end !== undefined) goTo(end);
    }),
  );
});
