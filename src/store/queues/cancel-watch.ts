/** Aborts a worker's running handlers when their items are cancelled from any process. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { claimStatus, whenFinished } from '../../primitives/queue/inspect.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { ItemAttempt } from './item-attempt.ts';

export class CancelWatch {
  readonly #context: QueueContext;
  readonly #attempts: ReadonlySet<ItemAttempt>;
  readonly #stop: CancelSignal;
  #running = false;

  constructor(context: QueueContext, attempts: ReadonlySet<ItemAttempt>, stop: CancelSignal) {
    this.#context = context;
    this.#attempts = attempts;
    this.#stop = stop;
  }

  /** Polls for as long as there are attempts. */
  start(): void {
    const { core, name } = this.#context;
    if (this.#running || !core.executor.cluster.isNative) return;
    this.#running = true;
    const task = {
      action: 'watch for cancelled items',
      fields: { queue: name },
      signal: this.#stop,
    };
    void core.client.persist(task, async () => {
      while (this.#attempts.size > 0) await this.#poll();
      this.#running = false;
    });
  }

  async #poll(): Promise<void> {
    const { core, queue } = this.#context;
    const known = Math.min(...Array.from(this.#attempts, ({ cancellations }) => cancellations));
    const { value: total } = await core.executor.poll(
      whenFinished,
      { queue, known, onlyCancelled: true },
      this.#stop,
    );
    if (total === null) return;
    await Promise.all(
      Array.from(this.#attempts, async (attempt) => {
        const { value } = await core.executor.run(claimStatus, { queue, claim: attempt.claim });
        attempt.cancellations = total;
        if (value !== 'held') attempt.lose(value === 'cancelled');
      }),
    );
  }
}
