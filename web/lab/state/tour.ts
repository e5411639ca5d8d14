/** The active tour and its step. Playback pauses at each new step. */
import { effect, signal, untracked } from '@preact/signals';
import type { TourName } from '../tours/en.ts';
import { tours } from '../tours/tours.ts';
import { enter } from './laboratory.ts';
import { moment, pause } from './player.ts';

export interface Going {
  readonly name: TourName;
  readonly step: number;
}

export const going = signal<Going | undefined>(undefined);

export async function take(name: TourName): Promise<void> {
  going.value = undefined;
  await enter(tours[name].session);
  going.value = { name, step: 0 };
}

export function endTour(): void {
  going.value = undefined;
}

effect(() => {
  const now = moment.value;
  const at = untracked(() => going.value);
  if (at === undefined || !tours[at.name].steps[at.step]!.isDone(now)) return;
  // Deferred until the current moment has been rendered.
  queueMicrotask(() => {
    pause();
    going.value = { ...at, step: at.step + 1 };
  });
});
