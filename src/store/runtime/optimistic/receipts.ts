/**
 * Receipts deduplicate retried writes. Each write also puts a key that only this process uses, and
 * is conditional on that key's known version. After a lost response, the retry either commits or
 * learns from the receipt that the original did.
 *
 * A process has one such key per concurrent write, attached to its session lease.
 */
import { compareOf, putRequest, rangeRequest } from '../../../mvcc/make-request.ts';
import type { Compare, PutRequest, RangeRequest } from '../../../mvcc/request.ts';
import { ownPrefix } from '../../backends/key-layout.ts';

/** A receipt key, used by one write at a time. */
export interface Receipt {
  readonly key: string;
  /** The key's last known version. */
  version: number;
}

/** The value written to a deduplication key to stop a pending write from applying late. */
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

  /**
   * Frees a key for reuse. Call it only if its write's outcome is known, or the next write could be
   * mistaken for that one.
   */
  release(receipt: Receipt): void {
    this.#free.push(receipt);
  }

  /** A compare that succeeds until the write has taken effect. */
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
