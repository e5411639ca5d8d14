/**
 * A shared cache's replicated state, which alone decides what is current. A key's counter holds the stamp
 * of its value, or 0. A tag's counter holds the stamp of its last invalidation. A value is valid while its
 * proof is: the era, the head's revision and the counters of its tags.
 *
 * Only freeing lets a tag's counter repeat a value, and it rewrites the head in the same command. So the
 * head must be read after the tags.
 */
import { latin1 } from '../../base/latin1.ts';
import { revisionsPerRestore } from '../../member/backup/restore-bumps.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { type ByteString, toBytes } from '../../primitives/byte-string.ts';
import { freeCounters, freedPerCall, getCounter, setCounter } from '../../primitives/counter.ts';
import { getKey, putKey, write } from '../../primitives/keys.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode } from '../backends/calls/failures.ts';
import { jsonBytes } from '../keys/formats.ts';
import { writePastQuota } from '../local/past-quota.ts';
import type { Core } from '../runtime/core.ts';
import type { CallWindow } from './call-window.ts';
import { countersRange, type Layout } from './layout.ts';

export interface Windows {
  readonly reads: CallWindow;
  readonly writes: CallWindow;
}

interface Head {
  readonly revision: number;
  /** Undefined if the head is missing or unreadable. */
  readonly count: number | undefined;
}

const listedPerPage = 4_000;

export class Counters {
  /** The number of counters, as of the last read. A cache that a restore lost may return with another. */
  count: number;
  readonly #core: Core;
  readonly #layout: Layout;
  readonly #windows: Windows;
  #head: Head = { revision: 0, count: undefined };
  #unsentRead: Promise<Head> | undefined;

  constructor(core: Core, layout: Layout, windows: Windows, count: number) {
    this.#core = core;
    this.#layout = layout;
    this.#windows = windows;
    this.count = count;
  }

  /** Rises with each restore from the bucket, which may have rewound the counters. */
  get era(): number {
    return Math.floor(this.#core.client.seenRevision / revisionsPerRestore);
  }

  /** Learns the number of counters, and the era. */
  async open(): Promise<void> {
    await this.#readHead();
  }

  /** Creates the cache, unless it is known to exist. */
  async create(): Promise<void> {
    if (this.#head.revision > 0) return;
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

  /** The proof for these tags without its era. Undefined if the cache does not have `count` counters. */
  async versionsOf(tags: readonly string[], count: number): Promise<string | undefined> {
    const ofTags = tags.map((tag) => this.read(this.#layout.ofTag(tag, count)));
    const [head, ...stamps] = await Promise.all([this.#readHead(), ...ofTags]);
    return head.count === count ? `${head.revision} ${stamps.join()}` : undefined;
  }

  /** @returns false if the store is full */
  async write(counter: ByteString, stamp: number): Promise<boolean> {
    try {
      await this.#windows.writes.run(setCounter, [counter, stamp]);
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
      await writePastQuota(this.#core, key, { changes: { puts: [key] } }, value, {});
      return { isFull: true };
    }
  }

  /** Deletes the counters, if the cluster can. Each command invalidates every value again. */
  async free(limits: Limits): Promise<void> {
    const { client, executor } = this.#core;
    const { head, counterPrefix } = this.#layout;
    const end = toBytes(`${counterPrefix}~`);
    for (let from = counterPrefix; executor.cluster.has('freed-counters');) {
      const request = { end, keysOnly: true, limit: listedPerPage };
      const { kvs, more } = await client.page(rangeRequest(toBytes(from), request), limits);
      const used = kvs.map(({ key }) => latin1(key));
      for (let at = 0; at < used.length; at += freedPerCall) {
        const counters = used.slice(at, at + freedPerCall);
        await executor.run(freeCounters, { head, counters }, limits, [this.#headValue()]);
      }
      if (!more) return;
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
      const { value, blobs } = await this.#windows.reads.run(getKey, this.#layout.head);
      const revision = value?.[0] ?? 0;
      if (revision !== this.#head.revision) this.#head = { revision, count: countIn(blobs[0]) };
      this.count = this.#head.count ?? this.count;
      return this.#head;
    });
    return this.#unsentRead;
  }
}

function countIn(head: Uint8Array = new Uint8Array()): number | undefined {
  const count = Number(/"counters":(\d+)/.exec(latin1(head))?.[1]);
  return count >= countersRange.min && count <= countersRange.max ? count : undefined;
}
