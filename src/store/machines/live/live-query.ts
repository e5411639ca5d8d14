/** One query with one input, which runs again when a key that it read changes. Its viewers share its runs. */
import { equalBytes } from '../../../base/compare-bytes.ts';
import { watchingClock } from '../../../machine/command-globals.ts';
import { freezeValue } from '../../../machine/frozen-value.ts';
import { encodeValue } from '../../../machine/value-writer.ts';
import type { ByteString } from '../../../primitives/byte-string.ts';
import type { Copy } from '../copy.ts';
import { ReadSet } from '../read-set.ts';
import type { LiveTask, LiveTasks } from './live-tasks.ts';

export interface LiveResult {
  /** Counts the query's results. Each differs from the one before it. */
  readonly number: number;
  readonly encoded: Uint8Array;
  /** As `freezeValue` returns it. */
  readonly frozen: unknown;
}

/** Runs the query, and returns its result. */
export type RunQuery = (copy: Copy, reads: ReadSet) => unknown;

export interface LiveOwner {
  readonly tasks: LiveTasks;
  readonly copy: Copy;
  /** Replaces the keys that a query follows. */
  follow(query: LiveQuery, before: Iterable<ByteString>, after: Iterable<ByteString>): void;
  remove(query: LiveQuery): void;
}

export interface QueryViewer {
  /** Called after each run. */
  onRun(): void;
}

const noReads: ReadonlyMap<ByteString, number> = new Map();

export class LiveQuery implements LiveTask {
  readonly id: string;
  /** The same object for as long as runs return an equal value. */
  result: LiveResult | undefined;
  /** Once it is set, the query runs no more. */
  failure: { readonly error: unknown } | undefined;
  /** Whether a run is due. */
  isStale = false;
  /** Whether its latest run has read `Date` or `store.now()`. */
  hasReadClock = false;
  readonly #owner: LiveOwner;
  readonly #run: RunQuery;
  readonly #viewers = new Set<QueryViewer>();
  #reads = noReads;
  #hasEnded = false;

  constructor(owner: LiveOwner, id: string, run: RunQuery) {
    this.#owner = owner;
    this.id = id;
    this.#run = run;
    this.invalidate();
  }

  join(viewer: QueryViewer): void {
    this.#viewers.add(viewer);
  }

  leave(viewer: QueryViewer): void {
    this.#viewers.delete(viewer);
    if (this.#viewers.size === 0) this.#end();
  }

  invalidate(): void {
    if (this.isStale) return;
    this.isStale = true;
    this.#owner.tasks.add(this);
  }

  perform(): void {
    if (this.#hasEnded) return;
    const { copy } = this.#owner;
    const reads = new ReadSet(copy);
    this.isStale = false;
    try {
      const { result: value, hasReadClock } = watchingClock(() => this.#run(copy, reads));
      this.hasReadClock = hasReadClock;
      const encoded = encodeValue(value);
      const last = this.result;
      if (last === undefined || !equalBytes(encoded, last.encoded))
        this.result = { number: (last?.number ?? 0) + 1, encoded, frozen: freezeValue(value) };
      // The query itself may have aborted its last viewer.
      if (!this.#hasEnded) this.#follow(reads.revisions);
    } catch (error) {
      this.failure = { error };
      this.#end();
    }
    for (const viewer of this.#viewers) viewer.onRun();
  }

  #follow(reads: ReadonlyMap<ByteString, number>): void {
    this.#owner.follow(this, this.#reads.keys(), reads.keys());
    this.#reads = reads;
  }

  #end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#follow(noReads);
    this.#owner.remove(this);
  }
}
