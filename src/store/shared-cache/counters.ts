/**
 * A shared cache's replicated state, which alone decides what is current. A key's counter holds the write id
 * of its value, or 0. A tag's counter holds the write id of its last invalidation. A value is valid while its
 * proof is: the era, the head's revision and the counters of its tags.
 *
 * Only freeing lets a tag's counter repeat a value, and it rewrites the head in the same command. So the
 * head must be read after the tags, or with them. The keys' counters are in `key-counters.ts`.
 */
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import { dropCacheKeys, setCacheKey } from '../../primitives/cache-keys.ts';
import { type CacheVersions, countersIn } from '../../primitives/cache-rules.ts';
import { freeCounters, freedPerCall, getCounter, setCounter } from '../../primitives/counter.ts';
import { getKey, putKey, write } from '../../primitives/keys.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { eraOf } from '../keys/seen-history.ts';
import { writePastQuota } from '../local/past-quota.ts';
import type { Core } from '../runtime/core.ts';
import { jsonBytes } from '../values/formats.ts';
import type { CallWindow } from './call-window.ts';
import type { Layout } from './layout.ts';
import { partsOf } from './parts.ts';

export interface Windows {
  readonly reads: CallWindow;
  readonly writes: CallWindow;
}

type Head = CacheVersions['head'];

const listedPerPage = 4_000;
/** Leaves most of the window to the application's writes. */
const sweptAtOnce = 100;

export class Counters {
  /** The number of counters, as of the last read. A cache that a restore lost may return with another. */
  count: number;
  readonly #core: Core;
  readonly #layout: Layout;
  readonly #windows: Windows;
  #head: Head = [0, 0];
  #unsentRead: Promise<Head> | undefined;
  /** The reads of tags that precede `#unsentRead`. */
  readonly #unsentTags = new Map<string, Promise<number>>();
  #hasSwept = false;

  constructor(core: Core, layout: Layout, windows: Windows, count: number) {
    this.#core = core;
    this.#layout = layout;
    this.#windows = windows;
    this.count = count;
  }

  /** Rises with each restore from the bucket, which may have rewound the counters. */
  get era(): number {
    return eraOf(this.#core.client.seenRevision);
  }

  /** Whether each key has its own counter, as far as this process knows. */
  get arePerKey(): boolean {
    return this.#core.executor.cluster.has('cache-keys');
  }

  /** Learns the number of counters, and the era. */
  async open(): Promise<void> {
    await this.#readHead();
  }

  /** Creates the cache, unless it is known to exist. */
  async create(): Promise<void> {
    if (this.#head[0] > 0) return;
    const key = this.#layout.head;
    const args = { changes: { puts: [key] }, unchanged: [{ key, revision: 0 }] };
    await this.#windows.writes.run(write, args, [this.#headValue()]).catch((error: unknown) => {
      // The first write then finds no head, and clears.
      if (!hasCode(error, 'no-space')) throw error;
    });
    await this.#readHead();
  }

  async read(counter: ByteString): Promise<number> {
    return (await this.#windows.reads.run(getCounter, counter)).value;
  }

  /** Notes the head that a response has shown, and returns whether it has `count` counters. */
  learn(head: Head, count: number): boolean {
    this.#head = head;
    this.count = head[1] || this.count;
    return head[1] === count;
  }

  /** The proof for these tags without its era. Undefined if the cache does not have `count` counters. */
  async versionsOf(tags: readonly string[], count: number): Promise<string | undefined> {
    const ofTags = tags.map((tag) =>
      this.#unsentTags.getOrInsertComputed(this.#layout.ofTag(tag, count), (at) => this.read(at)),
    );
    const [head, ...writeIds] = await Promise.all([this.#readHead(), ...ofTags]);
    return head[1] === count ? `${head[0]} ${writeIds.join()}` : undefined;
  }

  /** @returns false if the store is full */
  async write(counter: ByteString, writeId: number): Promise<boolean> {
    try {
      await this.#windows.writes.run(setCounter, [counter, writeId]);
      return true;
    } catch (error) {
      if (hasCode(error, 'no-space')) return false;
      throw error;
    }
  }

  /** Invalidates every value, also in a full store. */
  async rewriteHead(): Promise<{ readonly isFull: boolean }> {
    const key = this.#layout.head;
    const value = this.#headValue();
    try {
      await this.#windows.writes.run(putKey, [key, 0], [value]);
      return { isFull: false };
    } catch (error) {
      if (!hasCode(error, 'no-space')) throw error;
      const sender = { client: this.#core.client, executor: this.#windows.writes.executor };
      await writePastQuota(sender, key, { changes: { puts: [key] } }, value, {});
      return { isFull: true };
    }
  }

  /** Deletes the counters. Deleting those of tags invalidates every value again. */
  async free(limits: Limits): Promise<void> {
    const { executor } = this.#windows.writes;
    const { head, counterPrefix } = this.#layout;
    for (let hasMore = this.arePerKey; hasMore;)
      hasMore = await executor.runFor('value', dropCacheKeys, counterPrefix, limits);
    for await (const counters of this.#list(counterPrefix, freedPerCall, limits))
      await executor.run(freeCounters, { head, counters }, limits, [this.#headValue()]);
  }

  /** Frees the counters that keys shared below the level. A mark spares those that clients of 0.8 write later. */
  sweepOnce(): void {
    if (this.#hasSwept) return;
    this.#hasSwept = true;
    const { counterPrefix } = this.#layout;
    const mark = `${counterPrefix}swept`;
    const free = (slot: ByteString) =>
      this.#windows.writes.run(setCacheKey, [slot, '0', 0, 0, this.count, null, []]);
    void this.#core.client.persist({ action: "free a shared cache's old counters" }, async () => {
      if ((await this.read(mark)) !== 0) return;
      let hasFreed = false;
      for await (const slots of this.#list(`${counterPrefix}k`, sweptAtOnce, {})) {
        await Promise.all(slots.map(free));
        hasFreed = true;
      }
      if (hasFreed) await this.write(mark, 1);
    });
  }

  /** The plain counters with this prefix, in groups. */
  async *#list(prefix: ByteString, size: number, limits: Limits): AsyncGenerator<ByteString[]> {
    const request = { end: toBytes(`${prefix}~`), keysOnly: true, limit: listedPerPage };
    for (let from = prefix; ;) {
      const page = await this.#core.client.page(rangeRequest(toBytes(from), request), limits);
      const used = page.kvs.map(({ key }) => latin1(key));
      yield* partsOf(used, size);
      if (!page.more) return;
      from = `${used.at(-1)}\0`;
    }
  }

  #headValue(): Uint8Array {
    return jsonBytes({ counters: this.count });
  }

  /** Callers share a read only until it is sent, so it follows their other reads. */
  #readHead(): Promise<Head> {
    this.#unsentRead ??= Promise.resolve().then(async () => {
      this.#unsentRead = undefined;
      this.#unsentTags.clear();
      const { value, blobs } = await this.#windows.reads.run(getKey, this.#layout.head);
      this.learn([value?.[0] ?? 0, countersIn(blobs[0])], this.count);
      return this.#head;
    });
    return this.#unsentRead;
  }
}
