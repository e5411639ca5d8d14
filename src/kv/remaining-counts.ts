/**
 * Remembers how many keys follow a page that was read at an earlier revision. Every page reports the
 * count of its whole range, and computing that again for each would make a listing quadratic. An
 * earlier revision never changes, so a count stays valid.
 */
import { latin1 } from '../base/latin1.ts';
import { planOf } from '../mvcc/range.ts';
import type { RangeRequest, RangeResponse } from '../mvcc/request.ts';

const listingsMax = 256;
const boundsBytesMax = 4_096;

export class RemainingCounts {
  /** Oldest first. */
  readonly #counts = new Map<string, number>();

  /** The number of keys in the range, if it continues a recent page. */
  take({ revision, key, rangeEnd }: RangeRequest): number | undefined {
    if (revision <= 0 || key.length + rangeEnd.length > boundsBytesMax) return undefined;
    const name = nameOf(revision, latin1(key), latin1(rangeEnd));
    const count = this.#counts.get(name);
    this.#counts.delete(name);
    return count;
  }

  remember(request: RangeRequest, page: RangeResponse): void {
    const { revision, key, rangeEnd } = request;
    if (!page.more || revision <= 0 || revision >= page.revision) return;
    const { sorted, bounds, reverse } = planOf(request);
    if (sorted || bounds !== undefined) return;
    const last = page.kvs.at(-1)!.key;
    if (key.length + last.length + rangeEnd.length > boundsBytesMax) return;
    const name = reverse
      ? nameOf(revision, latin1(key), latin1(last))
      : nameOf(revision, `${latin1(last)}\0`, latin1(rangeEnd));
    this.#counts.set(name, page.count - page.kvs.length);
    if (this.#counts.size > listingsMax) this.#counts.delete(this.#counts.keys().next().value!);
  }

  clear(): void {
    this.#counts.clear();
  }
}

function nameOf(revision: number, from: string, to: string): string {
  return `${revision} ${from.length} ${from}${to}`;
}
