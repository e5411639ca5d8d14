/**
 * Pauses workers while a shutdown winds down. Work that starts then might have to be aborted, so a worker
 * claims only while this process waits for a result of its queue.
 */
import type { Cancel } from '../../ports/callbacks.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { perStore } from '../runtime/per-store.ts';
import type { ShutdownPhase } from '../runtime/shutdown-phase.ts';

class AwaitedQueues {
  readonly #phase: ShutdownPhase;
  readonly #awaited = new Set<ByteString>();
  readonly #listeners = new Set<() => void>();

  constructor(phase: ShutdownPhase) {
    this.#phase = phase;
    phase.signal('winding-down').subscribe(() => this.#notify());
  }

  pauses(queue: ByteString): boolean {
    return this.#phase.current === 'winding-down' && !this.#awaited.has(queue);
  }

  /** Records whether a `result()` is pending on a queue. */
  set(queue: ByteString, isAwaited: boolean): void {
    if (isAwaited) this.#awaited.add(queue);
    else this.#awaited.delete(queue);
    this.#notify();
  }

  /** Calls `listener` whenever {@link AwaitedQueues.pauses} may have changed. */
  onChange(listener: () => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #notify(): void {
    if (this.#phase.current !== 'winding-down') return;
    for (const listener of this.#listeners) listener();
  }
}

export const awaitedQueuesOf = perStore(({ phase }) => new AwaitedQueues(phase));
