/** Tracks `lead()` jobs, so that closing the member can abort them and wait for a grace period. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { waitAtMost } from '../../ports/sleep.ts';

export class Jobs {
  /** Fires when the member starts closing. No job starts afterwards. */
  readonly ending = new CancelController();
  readonly #running = new Set<Promise<void>>();

  /** Registers a running job, which {@link Jobs.end} waits for. */
  began(job: Promise<unknown>): void {
    const over = (): void => void this.#running.delete(ended);
    const ended: Promise<void> = job.then(over, over);
    this.#running.add(ended);
  }

  /** Aborts all jobs and waits up to `graceMs` for them. Returns undefined if none is running. */
  end(
    graceMs: number,
    after: (delayMs: number, callback: () => void) => Cancel,
  ): Promise<unknown> | undefined {
    this.ending.fire(new QuorateError('closing', 'the member is closing'));
    if (this.#running.size === 0) return undefined;
    return waitAtMost({ after }, graceMs, Promise.all(this.#running));
  }
}
