/**
 * A queue between the agent, which must never wait, and a consumer that reads at its own speed with
 * `for await`. It is bounded: a consumer that falls `itemsMax` behind receives the queued items and
 * then a `gossip-slow-consumer` error, so it never misses items silently.
 */

import { QuorateError } from '../base/errors.ts';
import { AsyncQueue } from '../ports/async-queue.ts';

/** Options of a {@link BoundedQueue}. */
export interface BoundedQueueOptions {
  /** The maximum number of queued items. */
  readonly itemsMax: number;
  /** Ends the iteration when aborted, without an error. */
  readonly signal?: AbortSignal | undefined;
  /** Called once when the iteration ends, for any reason. */
  readonly onEnd?: () => void;
}

/** A push-based async iterator for a single consumer. */
export class BoundedQueue<T> extends AsyncQueue<T> {
  readonly #itemsMax: number;

  constructor({ itemsMax, signal, onEnd }: BoundedQueueOptions) {
    super({
      limit: itemsMax,
      stopped: () => {
        signal?.removeEventListener('abort', drop);
        onEnd?.();
      },
    });
    this.#itemsMax = itemsMax;
    const drop = (): void => void this.return();
    if (signal?.aborted) drop();
    else signal?.addEventListener('abort', drop, { once: true });
  }

  /** Returns false if the iteration has ended, or fails now because the consumer is too slow. */
  override push(item: T): boolean {
    const limit = this.#itemsMax;
    if (this.size > 0 && this.size >= limit) {
      this.fail(
        new QuorateError(
          'gossip-slow-consumer',
          `the consumer is too slow: more than ${limit} items are buffered`,
          {
            details: { limit },
          },
        ),
      );
    }
    super.push(item);
    return !this.ended;
  }

  /** Fails the iteration after the queued items. */
  fail(error: unknown): void {
    this.end({ error });
  }
}
