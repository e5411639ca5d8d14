/**
 * Numbers that distinguish one session's keys under a prefix. They are reused, because every
 * deleted key slows down scans of its prefix until the next compaction.
 */
import { ChurnMap } from '../../base/churn-map.ts';

export class KeyNumbers {
  readonly #prefixes = new ChurnMap<string, { issued: number; readonly free: number[] }>();

  take(prefix: string): number {
    const numbers = this.#prefixes.get(prefix);
    if (numbers !== undefined) return numbers.free.pop() ?? numbers.issued++;
    this.#prefixes.set(prefix, { issued: 1, free: [] });
    return 0;
  }

  /** Call it only once the key is known to be gone. */
  release(prefix: string, number: number): void {
    const numbers = this.#prefixes.get(prefix)!;
    if (numbers.free.push(number) === numbers.issued) this.#prefixes.take(prefix);
  }
}
