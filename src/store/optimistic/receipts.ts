/**
 * Receipts make a write take effect once, though it may have to be sent several times. Each write
 * carries a put of its own, to a key that only this process writes, and holds only while that key has
 * the version that it is known to have. Who was not answered asks again: either the write takes
 * effect now, or the receipt tells that it has.
 *
 * A process has as many such keys as it has writes under way at once. They hang on its session.
 */
import { compareOf, putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import type { Compare, PutRequest, RangeRequest } from '../../mvcc/request.ts';
import { ownPrefix } from '../key-layout.ts';

/** One key for one write at a time. */
export interface Receipt {
  readonly key: string;
  /** What the key's version is known to be. */
  version: number;
}

/** In the place of a write that was withdrawn. */
export const withdrawn = 'withdrawn';

/** The receipts of one session. */
export class Receipts {
  readonly #lease: bigint;
  readonly #free: Receipt[] = [];
  #made = 0;

  constructor(lease: bigint) {
    this.#lease = lease;
  }

  take(): Receipt {
    const prefix = `${ownPrefix}receipt/${this.#lease.toString(16)}`;
    return this.#free.pop() ?? { key: `${prefix}/${this.#made++}`, version: 0 };
  }

  /** Only of a write whose outcome is known: another would be mistaken for it. */
  giveBack(receipt: Receipt): void {
    this.#free.push(receipt);
  }

  /** Holds until the write has taken effect. */
  unused({ key, version }: Receipt): Compare {
    return compareOf(key, 'equal', { target: 'version', version });
  }

  put({ key }: Receipt, value: '' | typeof withdrawn): PutRequest {
    return putRequest(key, value, { lease: this.#lease });
  }

  read({ key }: Receipt): RangeRequest {
    return rangeRequest(key);
  }
}
