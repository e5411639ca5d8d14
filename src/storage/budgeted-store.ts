/**
 * Counts a store's file against the budget. Its growth is known only afterwards, so it is estimated: a write
 * adds pages for its data, and copies each page that it changes. Later writes reuse the originals, unless a
 * snapshot holds them.
 */
import type { Done } from '../ports/callbacks.ts';
import { overlaid } from '../ports/overlaid.ts';
import type { OrderedStore, StoreSize, StoreSnapshot } from '../ports/store.ts';
import type { DiskBudget } from './disk-budget.ts';
import { unpacked } from './layer-writes.ts';

const pageBytes = 4_096;
/** Changes take up to twice their size in the store's pages. */
const pagesPerChange = 2;
/** The pages that this many of the latest transactions have freed cannot be reused yet. */
const recentTransactions = 2;
/** Slices share transactions of this many changes, so they would save a smaller batch nothing. */
const slicedCountMin = 2_000;

interface Changes {
  readonly bytes: number;
  /** How many may each change another page. */
  readonly scatteredCount: number;
}

export function budgetedStore(store: OrderedStore, path: string, budget: DiskBudget): OrderedStore {
  const file = new BudgetedFile(store, path, budget);
  return overlaid(store, {
    // Bound once, because reads are a hot path.
    get: store.get.bind(store),
    range: store.range.bind(store),
    snapshot: () => file.snapshot(),
    write: (batch, done) => {
      const bytes = batch.reduce(
        (sum, { key, value }) => sum + (value ? key.length + value.length : 0),
        0,
      );
      const changes = { bytes, scatteredCount: batch.length };
      file.change(changes, done, (ended) => store.write(batch, ended));
    },
    ...(store.writeLong && {
      writeLong: (batch, done, mayPause, bytes = 0) => {
        const scatteredCount = batch.scatteredCount ?? Number.POSITIVE_INFINITY;
        file.change({ bytes, scatteredCount }, done, (ended, fitsAtOnce) => {
          // Each slice reuses the pages that earlier ones have freed.
          const slicesHelp = scatteredCount > slicedCountMin && !file.hasSnapshots;
          store.writeLong!(slicesHelp && !fitsAtOnce ? unpacked(batch) : batch, ended, mayPause);
        });
      },
    }),
    ...(store.shrink && { shrink: (done) => file.shrink(done) }),
  });
}

class BudgetedFile {
  readonly #store: OrderedStore;
  readonly #path: string;
  readonly #budget: DiskBudget;
  /** For each open snapshot, what is left of the pages that were unused before it. It holds all others. */
  readonly #snapshots = new Set<{ reusableBytes: number }>();
  #lastSize: StoreSize = { fileBytes: 0, usedBytes: 0 };
  #paidBytes: number;
  /**
   * Whether a write was rejected only because of a snapshot. Its retry is admitted afterwards, although it
   * has grown, and so has the log: only that write lets the log shrink.
   */
  #isPostponed = false;

  constructor(store: OrderedStore, path: string, budget: DiskBudget) {
    this.#store = store;
    this.#path = path;
    this.#budget = budget;
    this.#paidBytes = this.#size().fileBytes;
  }

  get hasSnapshots(): boolean {
    return this.#snapshots.size > 0;
  }

  snapshot(): StoreSnapshot {
    const opened = this.#store.snapshot();
    const left = { reusableBytes: unusedBytes(this.#size()) };
    this.#snapshots.add(left);
    const close = (): void => {
      this.#snapshots.delete(left);
      opened.close();
    };
    return overlaid(opened, { close });
  }

  change(changes: Changes, done: Done, write: (done: Done, fitsAtOnce: boolean) => void): void {
    const budget = this.#budget;
    const size = this.#size();
    const writtenBytes = writtenBytesMax(changes, size);
    const reusableBytes = Math.max(0, unusedBytes(size) - recentTransactions * writtenBytes);
    const fitsAtOnce = writtenBytes - reusableBytes <= budget.freeBytes;
    const spending = { path: this.#path, isFlush: true, ...this.#needs(changes, size) };
    budget.spend(spending, done, (ended) => {
      for (const left of this.#snapshots)
        left.reusableBytes = Math.max(0, left.reusableBytes - writtenBytes);
      const written: Done = (error) => {
        const before = this.#paidBytes;
        this.#paidBytes = this.#size().fileBytes;
        const hasStoredData = error === null && changes.bytes > 0;
        if (hasStoredData) this.#isPostponed = false;
        // A write that fails can have grown the file too.
        ended(error, Math.max(0, this.#paidBytes - before));
      };
      write(written, fitsAtOnce);
    });
  }

  shrink(done: Done): void {
    const budget = this.#budget;
    budget.spend({ path: this.#path, bytes: this.#size().usedBytes }, done, (ended) =>
      this.#store.shrink!((error) => {
        if (error === null) this.#paidBytes = this.#size().fileBytes;
        budget.measure(() => ended(error, 0));
      }),
    );
  }

  /**
   * Only a write that can wait for a snapshot's end must fit in the worst case. Rejecting another for
   * that could last forever, because deletions need a write too.
   */
  #needs(changes: Changes, size: StoreSize): { bytes: number; spareBytes?: number } {
    const { freeBytes, recoveryBytes } = this.#budget;
    const usualBytes = Math.max(0, pagesPerChange * changes.bytes - unusedBytes(size));
    if (!this.hasSnapshots)
      return { bytes: this.#isPostponed ? Math.min(usualBytes, freeBytes) : usualBytes };
    const lefts = Array.from(this.#snapshots, ({ reusableBytes }) => reusableBytes);
    const bytes = writtenBytesMax(changes, size) - Math.min(unusedBytes(size), ...lefts);
    if (bytes <= 0) return { bytes: 0 };
    const fitsUsually = usualBytes <= freeBytes;
    const fitsNow = bytes + recoveryBytes <= freeBytes;
    this.#isPostponed ||= fitsUsually && !fitsNow;
    return { bytes, spareBytes: recoveryBytes };
  }

  #size(): StoreSize {
    try {
      this.#lastSize = this.#store.size();
    } catch {
      // The store is closed or its disk has failed, which its next write reports.
    }
    return this.#lastSize;
  }
}

function unusedBytes({ fileBytes, usedBytes }: StoreSize): number {
  return fileBytes - usedBytes;
}

/** The new pages and the copies. No page is copied twice. */
function writtenBytesMax({ bytes, scatteredCount }: Changes, { usedBytes }: StoreSize): number {
  return pagesPerChange * bytes + Math.min(scatteredCount * pageBytes, usedBytes);
}
