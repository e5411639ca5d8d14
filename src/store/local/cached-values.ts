/** The encoded values of one cache in this process, and its loads in flight. */
import { LRUCache } from 'lru-cache';
import { whenFired } from '../../base/cancel-signal.ts';
import { aborted, storeClosed } from '../backends/calls/deadline.ts';
import type { Core } from '../runtime/core.ts';
import type { CallOptions } from '../runtime/options.ts';
import { type Feed, type Instant, instantOf, msSince } from './feed.ts';
import { Invalidations, type Selection } from './invalidations.ts';
import { ownText } from './own-text.ts';

type Settings = Readonly<Record<'ttlMs' | 'staleMs' | 'bytesMax', number>>;
type Loaded = Promise<Uint8Array | undefined>;

interface Cached extends Instant {
  readonly bytes: Uint8Array;
  readonly tags: readonly string[];
}

interface Load {
  readonly startedAt: Instant;
  /** After this time, it may never return, so the next caller starts another. */
  readonly patienceMs: number;
  readonly tags: Set<string>;
  readonly abort: AbortController;
  /** Undefined until the loader has yielded. */
  result: Loaded | undefined;
  /** Gives its callers the value of the load that has replaced it. */
  resolve?: (bytes: Uint8Array | undefined) => void;
  callers: number;
}

/** The heap that an entry and each of its tags need besides their contents. */
const entryBytes = 450;
const tagBytes = 250;
const patienceMsMin = 5_000;

export class CachedValues {
  readonly kind = 'cache';
  readonly name: string;
  readonly settings: Settings;
  readonly feed: Feed;
  hits = 0;
  misses = 0;
  readonly #core: Core;
  readonly #invalidations: Invalidations;
  readonly #values: LRUCache<string, Cached>;
  readonly #keysByTag = new Map<string, Set<string>>();
  /** The loads that may be joined and kept. An invalidation removes those that it overtakes. */
  readonly #loads = new Map<string, Load>();

  constructor(core: Core, name: string, settings: Settings) {
    this.name = name;
    this.settings = settings;
    this.#core = core;
    this.#values = new LRUCache({
      maxSize: settings.bytesMax,
      sizeCalculation: ({ bytes, tags }, key) =>
        tags.reduce(
          (sum, tag) => sum + tagBytes + 2 * tag.length,
          entryBytes + 2 * key.length + bytes.length,
        ),
      dispose: ({ tags }, key) => {
        for (const tag of tags) {
          const keys = this.#keysByTag.get(tag);
          if (keys?.delete(key) && keys.size === 0) this.#keysByTag.delete(tag);
        }
      },
    });
    this.#invalidations = new Invalidations(core, name, settings.staleMs, (which) =>
      this.#remove(which),
    );
    this.feed = this.#invalidations.feed;
  }

  get bytes(): number {
    return this.#values.calculatedSize;
  }

  get(key: string): Uint8Array | undefined {
    const cached = this.feed.isFresh() ? this.#values.get(key) : undefined;
    const isHit = cached && msSince(this.#core.clock, cached) < this.settings.ttlMs;
    this[isHit ? 'hits' : 'misses']++;
    return isHit ? cached.bytes : undefined;
  }

  load(
    key: string,
    tags: readonly string[],
    signal: AbortSignal | undefined,
    loader: (signal: AbortSignal) => Loaded,
  ): Loaded {
    const { client } = this.#core;
    const running = this.#loads.get(key);
    const load = this.#joinOrCreate(running);
    for (const tag of tags) load.tags.add(tag);
    load.callers++;
    load.result ??= this.#start(key, load, loader, running?.resolve);
    const { result } = load;
    return new Promise((resolve, reject) => {
      const unlisten = whenFired([signal, client.closed], (reason) => {
        const error = signal?.aborted ? aborted(reason) : storeClosed();
        reject(error);
        if (--load.callers > 0) return;
        this.#detach(key, load);
        load.abort.abort(error);
      });
      result.finally(unlisten).then(resolve, reject);
    });
  }

  invalidate(which: Selection, options: CallOptions): Promise<void> {
    this.#remove(which);
    return this.#invalidations.send(which, options);
  }

  #joinOrCreate(running: Load | undefined): Load {
    const { staleMs } = this.settings;
    if (!running?.result) return this.#create(Math.max(staleMs, patienceMsMin));
    const ageMs = msSince(this.#core.clock, running.startedAt);
    // Without the doubling, a slow load of a busy key would always be replaced before it is kept.
    if (ageMs >= running.patienceMs) return this.#create(2 * running.patienceMs);
    return ageMs < staleMs || this.feed.isFresh() ? running : this.#create(running.patienceMs);
  }

  #create(patienceMs: number): Load {
    const startedAt = instantOf(this.#core.clock);
    const abort = new AbortController();
    return { startedAt, patienceMs, tags: new Set(), abort, result: undefined, callers: 0 };
  }

  #start(
    key: string,
    load: Load,
    loader: (signal: AbortSignal) => Loaded,
    resolveReplaced: Load['resolve'],
  ): Loaded {
    // Before the loader runs, because it may invalidate before it first yields.
    if (this.settings.staleMs > 0) this.#loads.set(key, load);
    const loading = loader(load.abort.signal);
    return new Promise<Uint8Array | undefined>((resolve, reject) => {
      load.resolve = resolve;
      loading.then(resolve, reject);
    }).then(
      (bytes) => {
        if (this.#detach(key, load)) this.#keep(ownText(key), bytes, [...load.tags].map(ownText));
        resolveReplaced?.(bytes);
        return bytes;
      },
      (error: unknown) => {
        this.#detach(key, load);
        throw error;
      },
    );
  }

  #detach(key: string, load: Load): boolean {
    return this.#loads.get(key) === load && this.#loads.delete(key);
  }

  #keep(key: string, loaded: Uint8Array | undefined, tags: readonly string[]): void {
    this.#values.delete(key);
    if (loaded === undefined) return;
    const { monotonicMs, wallMs } = instantOf(this.#core.clock);
    // A format may return a view of a larger buffer.
    this.#values.set(key, { monotonicMs, wallMs, bytes: new Uint8Array(loaded), tags });
    if (!this.#values.has(key)) return;
    for (const tag of tags)
      this.#keysByTag.set(tag, (this.#keysByTag.get(tag) ?? new Set<string>()).add(key));
  }

  #remove(which: Selection): void {
    if (which === undefined) {
      this.#loads.clear();
      this.#keysByTag.clear();
      this.#values.clear();
      return;
    }
    for (const key of which.keys) {
      this.#loads.delete(key);
      this.#values.delete(key);
    }
    if (which.tags.length === 0) return;
    const tags = new Set(which.tags);
    for (const tag of tags)
      for (const key of this.#keysByTag.get(tag) ?? []) this.#values.delete(key);
    for (const [key, load] of this.#loads)
      for (const tag of load.tags) if (tags.has(tag)) this.#loads.delete(key);
  }
}
