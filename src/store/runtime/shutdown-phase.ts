/**
 * How far a store's shutdown has come. The phase only moves forward, and a later one implies all earlier
 * ones, so a feature listens for the one phase that concerns it. `shutdown.ts` has the sequence.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';

const phases = [
  'open',
  // The process should get no traffic. The store works as before.
  'unready',
  // Requests have used half of the drain. Only work that one of them waits for still starts.
  'winding-down',
  // Workers and schedules start nothing. Running work goes on.
  'draining',
  // Running jobs and leaders are signalled. The application can still use the store, and take locks.
  'interrupted',
  // Every handler is signalled, subscriptions end, and no handler starts.
  'ending',
] as const;

export type Phase = (typeof phases)[number];

export class ShutdownPhase {
  #rank = 0;
  readonly #signals = phases.map(() => new CancelController());

  get current(): Phase {
    return phases[this.#rank]!;
  }

  hasReached(phase: Phase): boolean {
    return this.#rank >= phases.indexOf(phase);
  }

  /** Fires with a `closing` error when the phase is reached or skipped. */
  signal(phase: Phase): CancelController {
    return this.#signals[phases.indexOf(phase)]!;
  }

  /** Does nothing if the shutdown has come further. Every listener sees the final phase. */
  advance(phase: Phase): void {
    if (this.hasReached(phase)) return;
    this.#rank = phases.indexOf(phase);
    const reason = new QuorateError('closing', 'the store is closing');
    for (const signal of this.#signals.slice(0, this.#rank + 1)) signal.fire(reason);
  }

  /** Call it right before a handler. @throws QuorateError `closing` */
  throwIfReached(phase: Phase): void {
    if (this.hasReached(phase))
      throw this.signal(phase).reason ?? new QuorateError('closing', 'the store is closing');
  }
}
