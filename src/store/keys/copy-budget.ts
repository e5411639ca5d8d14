/** Keeps the copies of one workflow's events from filling the store, as they would if its runs ignore events on purpose. */
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import { recheckMs } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import type { Copy } from './event-copies.ts';

/** A copy's key, expiry and field names. */
const overheadBytes = 400;
/** How often it counts the stored copies while it writes as many bytes as it may keep. */
const countsPerBudget = 16;

const sizeOf = ({ event, start }: Copy): number =>
  event.value.length + (start?.length ?? 0) + overheadBytes;

export class CopyBudget {
  readonly #core: Core;
  readonly #prefix: ByteString;
  readonly #bytesMax: number;
  /** What this process has offered, from which it estimates the size of a stored copy. */
  readonly #offered = { count: 0, bytes: 0 };
  #storedCount = 0;
  #nextCount = { atMs: Number.NEGATIVE_INFINITY, atBytes: 0 };

  constructor(core: Core, prefix: ByteString, bytesMax: number) {
    this.#core = core;
    this.#prefix = prefix;
    this.#bytesMax = bytesMax;
  }

  admits(copy: Copy, earlierInWrite: number): boolean {
    const offered = this.#offered;
    offered.count++;
    offered.bytes += sizeOf(copy);
    const { atMs, atBytes } = this.#nextCount;
    if (this.#core.clock.monotonicMs() >= atMs || offered.bytes >= atBytes) this.#count();
    return ((this.#storedCount + earlierInWrite) * offered.bytes) / offered.count < this.#bytesMax;
  }

  /** In the background, so that no write waits for it. */
  #count(): void {
    const { client, clock, logger } = this.#core;
    this.#nextCount = {
      atMs: clock.monotonicMs() + recheckMs,
      atBytes: this.#offered.bytes + this.#bytesMax / countsPerBudget,
    };
    client.range(rangeRequest(toBytes(this.#prefix), { prefix: true, countOnly: true })).then(
      ({ count }) => {
        this.#storedCount = count;
      },
      (err: unknown) => logger.debug({ err }, 'could not count the copies of events'),
    );
  }
}
