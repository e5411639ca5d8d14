/** The active tour and its step. Playback pauses at each new step. */
import { effect, signal, untracked } from '@preact/signals';
import type { TourName } from '../tours/en.ts';
import { tours } from '../tours/tours.ts';
import { enter } from './laboratory.ts';
import { moment, pause } from './player.ts';

export interface ActiveTour {
  readonly name: TourName;
  readonly step: number;
}

export const activeTour = signal<ActiveTour | undefined>(undefined);

export async function startTour(name: TourName): Promise<void> {
  activeTour.value = undefined;
  await enter(tours[name].session);
  activeTour.value = { name, step: 0 };
}

export function endTour(): void {
  activeTour.value = undefined;
}

effect(() => {
  const now = moment.value;
  const at = untracked(() => activeTour.value);
  if (at === undefined || !tours[at.name].steps[at.step]!.isDone(now)) return;
  // Advance the tour only after the current playback position has been rendered.
  queueMicrotask(() => {
    pause();
    activeTour.value = { ...at, step: at.step + 1 };
  });
});
