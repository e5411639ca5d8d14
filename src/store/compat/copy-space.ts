/**
 * Limits the space that the copies of one workflow's events take, which grows if its runs ignore events on
 * purpose. Rejecting that workflow's sends leaves room for all other writes.
 */
import { QuorateError } from '../../base/errors.ts';
import { warnOnce } from '../../base/warnings.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes, toText } from '../../primitives/byte-string.ts';
import { Deadline, type Limits } from '../backends/calls/deadline.ts';
import { levelRemedy, recheckMs } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import { type Copy, sizeOf } from '../workflows/event-copies.ts';

/** A copy's key, expiry and field names. */
const overheadBytes = 400;
const sampledMax = 16;
/** Of the quota. It counts the stored copies again after writing the first. */
const shares = { recount: 1 / 256, warn: 1 / 16, reject: 1 / 2 };
const remedy = `delete those that you do not need, or ${levelRemedy}`;

const sum = (sizes: readonly number[]): number => sizes.reduce((total, size) => total + size, 0);

export class CopySpace {
  readonly #core: Core;
  readonly #prefix: ByteString;
  readonly #quotaBytes: number;
  /** The copies that this process has written, without their overhead. Some may have been deleted. */
  readonly #own = { count: 0, bytes: 0 };
  #storedCount = 0;
  #countedAtMs = Number.NEGATIVE_INFINITY;
  #uncountedBytes = 0;
  /** Shared by all sends until the next count. */
  #measured: Promise<number | undefined> | undefined;

  constructor(core: Core, prefix: ByteString, quotaBytes: number) {
    this.#core = core;
    this.#prefix = prefix;
    this.#quotaBytes = quotaBytes;
  }

  add(copy: Copy): void {
    this.#own.count++;
    this.#own.bytes += sizeOf(copy);
    this.#uncountedBytes += sizeOf(copy) + overheadBytes;
  }

  /** Also warns well before that. */
  seemsFull(): boolean {
    const share = this.#estimateBytes() / this.#quotaBytes;
    if (share >= shares.warn) {
      const text = `the copies of events under ${toText(this.#prefix)} take a sixteenth of the store's quota, and sends are rejected at half of it: ${remedy}`;
      warnOnce(text, this.#core.logger);
    }
    return share >= shares.reject;
  }

  /** Checks the estimate against the stored copies. @throws QuorateError `no-space` */
  async requireRoom(limits: Limits): Promise<void> {
    const deadline = new Deadline(this.#core.client, limits);
    const bytes = await deadline.for(this.#measureBytes()).finally(() => deadline.end());
    const hasSpace = bytes !== undefined && bytes < this.#quotaBytes * shares.reject;
    if (hasSpace) return;
    const text = `cannot send-or-start, because the copies of events under ${toText(this.#prefix)} take half of the store's quota: ${remedy}`;
    throw new QuorateError('no-space', text);
  }

  /**
   * Costs no wait, but uses an earlier count, and assumes that the stored copies are as large as this
   * process's. Any beyond the number that it has written count as empty.
   */
  #estimateBytes(): number {
    const isCountOld = this.#core.clock.monotonicMs() >= this.#countedAtMs + recheckMs;
    const hasGrown = this.#uncountedBytes >= this.#quotaBytes * shares.recount;
    if (isCountOld || hasGrown) this.#count();
    const { count, bytes } = this.#own;
    const storedShare = count === 0 ? 0 : Math.min(1, this.#storedCount / count);
    return this.#storedCount * overheadBytes + bytes * storedShare;
  }

  /** Resolves to undefined if it cannot read the stored copies. */
  #measureBytes(): Promise<number | undefined> {
    this.#measured ??= this.#measure().catch((err: unknown) => {
      this.#core.logger.debug({ err }, 'could not measure the copies of events');
      return undefined;
    });
    return this.#measured;
  }

  /** In the background, so that no write waits for it. */
  #count(): void {
    const { client, clock, logger } = this.#core;
    this.#countedAtMs = clock.monotonicMs();
    this.#uncountedBytes = 0;
    this.#measured = undefined;
    client.range(rangeRequest(toBytes(this.#prefix), { prefix: true, countOnly: true })).then(
      ({ count }) => {
        this.#storedCount = count;
      },
      (err: unknown) => logger.debug({ err }, 'could not count the copies of events'),
    );
  }

  /** The keys are hashes, so the first ones are a random sample. */
  async #measure(): Promise<number> {
    const request = rangeRequest(toBytes(this.#prefix), { prefix: true, limit: sampledMax });
    const { count, kvs } = await this.#core.client.page(request);
    const sizes = kvs.map(({ value }) => value.length).sort((a, b) => a - b);
    // Without the largest, so that one outlier does not stand for many.
    const typical = sizes.slice(0, -1);
    const meanBytes = sum(typical) / Math.max(1, typical.length);
    return count * overheadBytes + sum(sizes) + (count - sizes.length) * meanBytes;
  }
}
