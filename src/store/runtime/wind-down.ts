/**
 * The second half of a shutdown's drain, while requests are still open. Work that starts now might have to be
 * aborted, so a worker claims only while this process waits for a result of its queue.
 */
import { CancelController } from '../../base/cancel-signal.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { ByteString } from '../../primitives/byte-string.ts';

export class WindDown {
  readonly begun = new CancelController();
  readonly #awaited = new Set<ByteString>();
  readonly #listeners = new Set<() => void>();

  constructor() {
    this.begun.subscribe(() => this.#notify());
  }

  pauses(queue: ByteString): boolean {
    return this.begun.aborted && !this.#awaited.has(queue);
  }

  /** Records whether a `result()` is pending on a queue. */
  setAwaited(queue: ByteString, isAwaited: boolean): void {
    if (isAwaited) this.#awaited.add(queue);
    else this.#awaited.delete(queue);
    if (this.begun.aborted) this.#notify();
  }

  /** Calls `listener` whenever {@link WindDown.pauses} may have changed. */
  onChange(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }
}
