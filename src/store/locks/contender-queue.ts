/**
 * The keys of a lock and their tokens, oldest first. A key is admitted while it and the older ones are no
 * more than any of their `permits`.
 */
import type { ByteString } from '../../primitives/byte-string.ts';
import { permitsOf } from '../../primitives/lock.ts';

export class ContenderQueue {
  readonly #admitted = new Map<ByteString, number>();
  readonly #waiting = new Map<ByteString, number>();
  /** How many admitted keys have each number of permits. Usually they all agree. */
  readonly #permits = new Map<number, number>();

  get(key: ByteString): number | undefined {
    return this.#admitted.get(key) ?? this.#waiting.get(key);
  }

  /** A new key goes last. */
  set(key: ByteString, token: number): void {
    (this.#admitted.has(key) ? this.#admitted : this.#waiting).set(key, token);
  }

  delete(key: ByteString): void {
    if (this.#admitted.delete(key)) this.#count(permitsOf(key), -1);
    else this.#waiting.delete(key);
  }

  /** Admits the oldest waiting keys that fit, and returns them. */
  admit(): ByteString[] {
    const keys: ByteString[] = [];
    let permitsMin = Math.min(...this.#permits.keys());
    for (const [key, token] of this.#waiting) {
      const permits = permitsOf(key);
      permitsMin = Math.min(permitsMin, permits);
      if (this.#admitted.size >= permitsMin) break;
      this.#waiting.delete(key);
      this.#admitted.set(key, token);
      this.#count(permits, 1);
      keys.push(key);
    }
    return keys;
  }

  isAdmitted(key: ByteString): boolean {
    return this.#admitted.has(key);
  }

  #count(permits: number, change: number): void {
    const count = (this.#permits.get(permits) ?? 0) + change;
    if (count === 0) this.#permits.delete(permits);
    else this.#permits.set(permits, count);
  }
}
