/** A tour's step is a function of the events played, so it is right after a rewind and in a link. */
import { GrowingMoment } from '../../../src/recording/moment.ts';
import type { Playback } from '../../../src/recording/playback.ts';
import type { Step } from './tours.ts';

export class TourProgress {
  /** For each finished step, the number of events after which it was done. */
  readonly ends: number[] = [];
  readonly #steps: readonly Step[];
  readonly #playback: Playback;
  readonly #now: GrowingMoment;

  constructor(steps: readonly Step[], playback: Playback) {
    this.#steps = steps;
    this.#playback = playback;
    this.#now = new GrowingMoment(playback.after(0));
  }

  stepAt(count: number): number {
    const now = this.#now;
    while (now.count < count) {
      now.add(this.#playback.event(now.count));
      while (this.#steps[this.ends.length]!.isDone(now)) this.ends.push(now.count);
    }
    return this.ends.filter((end) => end <= count).length;
  }
}
