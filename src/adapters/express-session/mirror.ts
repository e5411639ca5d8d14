/**
 * This process's copy of the stored sessions. The feed keeps it current. A read adds a missing session only
 * if the feed saw no change of it meanwhile, so a slow read cannot put old data back.
 */
import { LRUCache } from 'lru-cache';
import { ChurnMap } from '../../base/churn-map.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { nextSlice } from '../../ports/sleep.ts';
import { keyBytes, keyText } from '../../store/backends/key-layout.ts';
import { Pager } from '../../store/keys/pager.ts';
import { Feed } from '../../store/local/feed.ts';
import { localStateOf } from '../../store/local/local-state.ts';
import { ownText } from '../../store/local/own-text.ts';
import type { Core } from '../../store/runtime/core.ts';
import { Ranges } from '../../store/writes/ranges.ts';
import { savesAfter } from './busy-sessions.ts';
import type { Found } from './session-map.ts';

export interface MirrorSettings {
  readonly prefix: string;
  readonly staleMs: number;
  readonly bytesMax: number;
}

export interface Copy {
  readonly text: string;
  readonly revision: number;
  stamp: string | undefined;
  /** A score of how often it is saved. See busy-sessions.ts. */
  saves: number;
  /** Once it has left the mirror: the last monotonic time at which it was proven current. */
  provenMs: number | undefined;
}

/** A write by this process. The copy is bypassed until it has reached the revision, or is proven later. */
interface OwnWrite {
  readonly number: number;
  revision: number;
  settledMs: number;
}

const entryBytes = 260;
const keysPerPage = 500;
const ownWritesMax = 10_000;

export class Mirror {
  readonly kind = 'sessions';
  readonly name: string;
  readonly feed: Feed;
  hits = 0;
  misses = 0;
  /** How many writes this process has started. */
  writes = 0;
  readonly #core: Core;
  readonly #ranges: Ranges;
  readonly #copies: LRUCache<string, Copy>;
  readonly #ownWrites = new LRUCache<string, OwnWrite>({ max: ownWritesMax });
  /** The reads that may add a session. A change of the session removes its entry. */
  #reads = new ChurnMap<string, Promise<unknown>>();
  #ownClear: OwnWrite | undefined;

  constructor(core: Core, { prefix, staleMs, bytesMax }: MirrorSettings) {
    this.name = prefix;
    this.#core = core;
    this.#ranges = new Ranges({ prefix: keyBytes(prefix), own: false });
    this.#copies = new LRUCache<string, Copy>({
      maxSize: bytesMax,
      dispose: (copy) => (copy.provenMs = this.feed.provenAt?.monotonicMs),
    });
    const action = 'follow the sessions';
    this.feed = new Feed(core.client, {
      range: this.#ranges.range({}),
      isSingleKey: false,
      staleMs,
      action,
      reset: ({ revision }) => this.#load(revision),
      apply: ({ type, kv }) => {
        const id = this.#ranges.name(kv.key);
        this.#reads.take(id);
        if (type === 'put') this.#put(kv);
        else this.#copies.delete(id);
      },
    });
    localStateOf(core).copies.push(this);
    if (staleMs > 0) void core.client.persist({ action }, () => this.#start());
  }

  get bytes(): number {
    return this.#copies.calculatedSize;
  }

  /** Undefined unless the copy is proven and has this process's writes. */
  get(id: string): Copy | undefined {
    const isUsable =
      this.feed.isFresh() && this.#has(this.#ownWrites.peek(id)) && this.#has(this.#ownClear);
    return isUsable ? this.#copies.get(id) : undefined;
  }

  /** The copy, even if it must not be read. */
  peek(id: string): Copy | undefined {
    return this.#copies.peek(id);
  }

  /** Adds the result of an exact read, so that active sessions displace idle ones in a full copy. */
  async fill<Value>(
    id: string,
    reading: Promise<Found<Value> | undefined>,
  ): Promise<Found<Value> | undefined> {
    if (this.feed.provenAt === undefined || this.#copies.has(id) || this.#reads.get(id))
      return reading;
    this.#reads.set(id, reading);
    try {
      const found = await reading;
      if (found !== undefined && this.#reads.get(id) === reading) {
        const { text, revision } = found.seen;
        this.#add(id, text, revision, keyBytes(text).length);
      }
      return found;
    } finally {
      if (this.#reads.get(id) === reading) this.#reads.take(id);
    }
  }

  /** The value of `writes` at this process's last write of the session. */
  lastWrite(id: string): number {
    return Math.max(this.#ownWrites.peek(id)?.number ?? 0, this.#ownClear?.number ?? 0);
  }

  /**
   * @param id undefined for all sessions
   * @param writing may resolve to the write's revision
   */
  async bypass(id: string | undefined, writing: Promise<unknown>): Promise<void> {
    const never = Number.POSITIVE_INFINITY;
    const write = { number: ++this.writes, revision: never, settledMs: never };
    if (id === undefined) this.#ownClear = write;
    else this.#ownWrites.set(id, write);
    try {
      const revision = await writing;
      if (typeof revision === 'number') write.revision = revision;
    } finally {
      write.settledMs = this.#core.clock.monotonicMs();
    }
  }

  #has(write: OwnWrite | undefined): boolean {
    const { applied, provenAt } = this.feed;
    return !write || applied >= write.revision || provenAt!.monotonicMs > write.settledMs;
  }

  async #start(): Promise<void> {
    const { client, executor, logger } = this.#core;
    const status = await client.retry({}, (limits) => executor.cluster.status(limits));
    if (status !== undefined) return this.feed.start();
    const text =
      'every session is read from the store, because plain etcd cannot prove a local copy current';
    logger.warn({ prefix: this.name }, text);
  }

  async #load(revision: number): Promise<void> {
    const { client, clock } = this.#core;
    const pager = new Pager(keysPerPage);
    let { key, rangeEnd: end } = this.#ranges.range({});
    this.#copies.clear();
    this.#reads = new ChurnMap();
    for (let bytes = 0; bytes < this.#copies.maxSize; await nextSlice(clock)) {
      const { kvs, more } = await pager.read(keysPerPage, (limit) =>
        client.page(rangeRequest(key, { end, limit, revision })),
      );
      for (const kv of kvs) bytes += this.#put(kv);
      if (!more || kvs.length === 0) return;
      key = joinBytes([kvs.at(-1)!.key, Uint8Array.of(0)]);
    }
  }

  #put({ key, value, modRevision }: KeyValue): number {
    return this.#add(this.#ranges.name(key), keyText(value), modRevision, value.length);
  }

  /** @returns the size that counts towards `bytesMax` */
  #add(id: string, text: string, revision: number, utf8Bytes: number): number {
    // One character beyond ASCII can double the size of the whole string.
    const textBytes = text.length * (text.length === utf8Bytes ? 1 : 2);
    const size = entryBytes + this.name.length + id.length + textBytes;
    const saves = savesAfter(this.#copies.peek(id));
    // An id from a cookie is a slice of the whole header.
    this.#copies.set(
      ownText(id),
      { text, revision, stamp: undefined, saves, provenMs: undefined },
      { size },
    );
    return size;
  }
}
