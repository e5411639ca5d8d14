/** Estimates the space that the copies of one workflow's events take, which grows if its runs ignore events on purpose. */
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import { recheckMs } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import type { Copy } from './event-copies.ts';

/** A copy's key, expiry and field names. */
const overheadBytes = 400;

export class CopySpace {
  readonly #core: Core;
  readonly #prefix: ByteString;
  readonly #recountBytes: number;
  /** The copies of this process, without their overhead. */
  readonly #own = { count: 0, bytes: 0 };
  #storedCount = 0;
  #countedAtMs = Number.NEGATIVE_INFINITY;
  #uncountedBytes = 0;

  /** @param recountBytes how much it writes before it counts the stored copies again */
  constructor(core: Core, prefix: ByteString, recountBytes: number) {
    this.#core = core;
    this.#prefix = prefix;
    this.#recountBytes = recountBytes;
  }

  /** It errs low, because a high estimate rejects sends: the copies of other processes count as empty. */
  estimateBytes(): number {
    const isCountOld = this.#core.clock.monotonicMs() >= this.#countedAtMs + recheckMs;
    if (isCountOld || this.#uncountedBytes >= this.#recountBytes) this.#count();
    const { count, bytes } = this.#own;
    const storedShare = count === 0 ? 0 : Math.min(1, this.#storedCount / count);
    return this.#storedCount * overheadBytes + bytes * storedShare;
  }

  add({ event, start }: Copy): void {
    const bytes = event.value.length + (start?.length ?? 0);
    this.#own.count++;
    this.#own.bytes += bytes;
    this.#uncountedBytes += bytes + overheadBytes;
  }

  /** In the background, so that no write waits for it. */
  #count(): void {
    const { client, clock, logger } = this.#core;
    this.#countedAtMs = clock.monotonicMs();
    this.#uncountedBytes = 0;
    client.range(rangeRequest(toBytes(this.#prefix), { prefix: true, countOnly: true })).then(
      ({ count }) => {
        this.#storedCount = count;
      },
      (err: unknown) => logger.debug({ err }, 'could not count the copies of events'),
    );
  }
}
