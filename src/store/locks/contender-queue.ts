/** The keys of a lock and their tokens, oldest first. A change takes constant time. */
import type { ByteString } from '../../primitives/byte-string.ts';

export class ContenderQueue {
  readonly #admitted = new Map<ByteString, number>();
  readonly #waiting = new Map<ByteString, number>();

  get(key: ByteString): number | undefined {
    return this.#admitted.get(key) ?? this.#waiting.get(key);
  }

  /** A new key goes last. */
  set(key: ByteString, token: number): void {
    (this.#admitted.has(key) ? this.#admitted : this.#waiting).set(key, token);
  }

  delete(key: ByteString): void {
    if (!this.#admitted.delete(key)) this.#waiting.delete(key);
  }

  /** Admits the oldest waiting keys until `permits` are admitted, and returns the new ones. */
  admit(permits: number): ByteString[] {
    const keys: ByteString[] = [];
    if (this.#admitted.size >= permits) return keys;
    for (const [key, token] of this.#waiting) {
      this.#waiting.delete(key);
      this.#admitted.set(key, token);
      keys.push(key);
      if (this.#admitted.size === permits) break;
    }
    return keys;
  }

  isAdmitted(key: ByteString): boolean {
    return this.#admitted.has(key);
  }

  admitted(): Iterable<ByteString> {
    return this.#admitted.keys();
  }
}
