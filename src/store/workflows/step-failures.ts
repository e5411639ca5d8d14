/** Tells which step made a handler fail, and what a retry of that step must start again. */
import { type Deadline, deadlinesMax } from '../../primitives/queue/deadlines.ts';
import { ownCauseOf } from '../runtime/failures.ts';
import type { Contender } from './race-tracker.ts';

export class StepFailures {
  /** The values that steps have thrown, each with its step. */
  readonly thrown = new Map<unknown, Contender>();
  /** The sleeps and waits whose time counts from their start. */
  readonly timers: Contender[] = [];

  /** The step that threw this error or its cause, if any. */
  throwerOf(error: unknown): Contender | undefined {
    let inner = error;
    for (let depth = 0; depth < 8 && !this.thrown.has(inner); depth++)
      inner = ownCauseOf(inner) ?? inner;
    return this.thrown.get(inner);
  }

  /** The timers that lost a race to a step's result, or to this error. */
  deadlinesAt(error: unknown): Deadline[] | undefined {
    const thrower = this.throwerOf(error);
    const deadlines = this.timers.flatMap(({ ref, race, group }) => {
      if (race === undefined) return [];
      // A race against an async function looks like a `Promise.all`. Take it for a race, because
      // sleeping again is the smaller harm.
      const isJoined = group === thrower?.group && race !== thrower?.race;
      const winner = race.winner ?? (isJoined ? undefined : thrower);
      const lostTo = winner?.ref.kind === 'step' ? winner.order : undefined;
      return lostTo === undefined ? [] : { step: ref, lostTo };
    });
    return deadlines.length === 0 ? undefined : deadlines.slice(-deadlinesMax);
  }
}
