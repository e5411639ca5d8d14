/**
 * Reads a range in pages of a few megabytes. etcd limits a page only by its number of keys, so the
 * sizes in one page set the limit for the next.
 */
import type { RangeResponse } from '../../mvcc/request.ts';
import { hasCode } from '../backends/calls/failures.ts';

const firstKeys = 32;
const pageBytes = 4 * 2 ** 20;

export class Pager {
  readonly #keysMax: number;
  #keys = firstKeys;

  constructor(keysMax: number) {
    this.#keysMax = keysMax;
  }

  /** Reads at most `wanted` keys, and fewer if the response would be large. */
  async read(
    wanted: number,
    range: (limit: number) => Promise<RangeResponse>,
  ): Promise<RangeResponse> {
    for (;;) {
      const limit = Math.min(wanted, this.#keys);
      try {
        const page = await range(limit);
        const largest = Math.max(1, ...page.kvs.map(({ key, value }) => key.length + value.length));
        this.#keys = Math.min(this.#keysMax, Math.ceil(pageBytes / largest));
        return page;
      } catch (error) {
        const isTooLarge =
          hasCode(error, 'message-too-large') || hasCode(error, 'request-too-large');
        if (!isTooLarge || limit <= 1) throw error;
        this.#keys = Math.ceil(limit / 8);
      }
    }
  }
}
