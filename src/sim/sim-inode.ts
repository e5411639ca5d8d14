/**
 * A simulated file or directory, with separate durable and visible states. Unsynced changes are
 * tracked individually, because a power loss may preserve any subset of them, and any part of each.
 */
import { assert } from '../base/assert.ts';
import type { Random } from '../ports/random.ts';
import { PagedBytes, pageBytes } from './paged-bytes.ts';

/** The unit of atomic writes. */
export const sectorBytes = 512;

/** The maximum number of unsynced changes per file. */
export const unsyncedMax = 1_000_000;

/** A change of a file's content: bytes at a position, or a new size. */
export type FileChange =
  | { readonly kind: 'write'; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: 'size'; readonly sizeBytes: number }
  | { readonly kind: 'allocate'; readonly sizeBytes: number };

export type Write = Extract<FileChange, { readonly kind: 'write' }>;

/** A change in flight. `change()` returns what it would write now. */
export interface InFlightChange {
  change(): FileChange;
}

/** A completed but unsynced change, with its sequence number in the file. */
interface Unsynced {
  readonly number: number;
  change: FileChange;
}

/** A file's content. */
export class SimFileNode {
  readonly kind = 'file';
  /** The visible content, which processes read. */
  seen = new PagedBytes();
  /** What survives a power loss, along with any part of the unsynced changes. */
  durable = new PagedBytes();
  /** Completed but unsynced changes, in order. */
  #unsynced: Unsynced[] = [];
  /** How many of the unsynced changes set the file's size. */
  #resizes = 0;
  /** All unsynced writes are in the range [`#unsyncedFrom`, `#unsyncedEnd`). */
  #unsyncedFrom = Number.POSITIVE_INFINITY;
  #unsyncedEnd = 0;
  /** Changes in flight. */
  readonly inFlight = new Set<InFlightChange>();
  /** Pages that differ between `seen` and `durable` because of unsynced changes. */
  readonly #dirty = new Set<number>();
  /**
   * Pages shared only by `seen` and `durable`, so that a durable write can update both in place.
   */
  readonly #paired = new Map<number, Uint8Array>();
  /** How many handles are open. */
  handles = 0;

  /** The number of completed changes since the file was created, excluding durable writes. */
  #completedCount = 0;

  /** Identifies the changes completed so far, for a sync that starts now. */
  get mark(): number {
    return this.#completedCount;
  }

  /** Makes a change visible, not durable. */
  apply(change: FileChange): void {
    assert(this.#unsynced.length < unsyncedMax, 'a simulated file is never synced');
    applyTo(this.seen, change);
    this.#unsynced.push({ number: this.#completedCount++, change });
    this.#markUnsynced(change);
  }

  /** Makes a write visible and durable, regardless of other unsynced changes. */
  applyDurably(change: Write): void {
    const { position, bytes } = change;
    if (bytes.length === 0) return;
    if (position < this.#unsyncedEnd && position + bytes.length > this.#unsyncedFrom) {
      this.#supersede(change);
    } else if (this.#resizes > 0) this.#syncSizeChanges();
    const page = Math.floor(position / pageBytes);
    const from = position - page * pageBytes;
    const paired = this.#paired.get(page);
    if (
      paired !== undefined &&
      from + bytes.length <= pageBytes &&
      position + bytes.length <= this.durable.sizeBytes &&
      this.seen.page(page) === paired &&
      this.durable.page(page) === paired
    ) {
      // The fast path for log appends: update both views at once, without a copy.
      paired.set(bytes, from);
      return;
    }
    applyTo(this.seen, change);
    applyTo(this.durable, change);
    for (const each of pagesOf(change)) {
      if (this.#dirty.has(each)) continue;
      this.durable.sharePage(this.seen, each);
      const content = this.seen.page(each);
      // The page was just written, so it is a private copy and never the shared zero page.
      if (content !== undefined) this.#paired.set(each, content);
    }
  }

  /** Copies the durable content into a new file. */
  copyDurable(): SimFileNode {
    const copy = new SimFileNode();
    this.#paired.clear();
    copy.durable = this.durable.clone();
    copy.seen = this.durable.clone();
    return copy;
  }

  /** Makes durable the changes that had completed when the sync started. */
  syncUpTo(mark: number): void {
    const synced = this.#takeUnsynced(mark);
    if (this.#unsynced.length === 0) {
      for (const page of this.#dirty) this.durable.sharePage(this.seen, page);
      this.durable.sizeBytes = this.seen.sizeBytes;
    } else {
      for (const change of synced) applyTo(this.durable, change);
    }
    this.#recomputeDirty();
  }

  /**
   * A failed sync: any part of the data may have reached the disk. The OS marks all of it clean, so
   * a later sync does not retry, although processes can still read it (Rebello et al., ATC 2020).
   */
  failSync(mark: number, random: Random): void {
    for (const change of this.#takeUnsynced(mark)) applyPartially(this.durable, change, random);
    this.#recomputeDirty();
  }

  /** A durable write whose sync failed. */
  failDurably(change: Write, random: Random): void {
    applyTo(this.seen, change);
    applyPartially(this.durable, change, random);
  }

  /** A power failure: each unsynced change is kept, lost or torn. */
  losePower(random: Random): void {
    for (const { change } of this.#unsynced) applyPartially(this.durable, change, random);
    for (const pending of this.inFlight) applyPartially(this.durable, pending.change(), random);
    this.#unsynced = [];
    this.inFlight.clear();
    this.#recomputeDirty();
    this.seen = this.durable.clone();
    this.handles = 0;
  }

  /** A process crash without an OS crash: each change in flight either completes or is lost. */
  loseProcess(random: Random): void {
    for (const pending of this.inFlight) {
      if (random.fraction() < 0.5) this.apply(pending.change());
    }
    this.inFlight.clear();
    this.handles = 0;
  }

  /** Silently corrupts bytes, both on disk and in memory. */
  damage(position: number, bytes: Uint8Array): void {
    this.applyDurably({ kind: 'write', position, bytes });
  }

  /**
   * Prevents earlier unsynced writes from undoing a durable one. An unsynced write that overlaps it
   * is patched with the new bytes, as a real page cache would be. A fully covered write is dropped.
   */
  #supersede({ position, bytes }: Write): void {
    if (this.#resizes > 0) this.#syncSizeChanges();
    const end = position + bytes.length;
    let covered = false;
    for (const each of this.#unsynced) {
      const { change } = each;
      if (change.kind !== 'write') continue;
      const earlierEnd = change.position + change.bytes.length;
      const from = Math.max(position, change.position);
      const to = Math.min(end, earlierEnd);
      if (from >= to) continue;
      if (position <= change.position && earlierEnd <= end) covered = true;
      const patched = change.bytes.slice();
      patched.set(bytes.subarray(from - position, to - position), from - change.position);
      each.change = { kind: 'write', position: change.position, bytes: patched };
    }
    if (!covered) return;
    this.#unsynced = this.#unsynced.filter(({ change }) => {
      if (change.kind !== 'write') return true;
      return change.position < position || change.position + change.bytes.length > end;
    });
    this.#recomputeDirty();
  }

  /** Syncs pending size changes, because a durable write also makes the size durable. */
  #syncSizeChanges(): void {
    const last = this.#unsynced.findLast(({ change }) => change.kind === 'size');
    if (last !== undefined) this.syncUpTo(last.number + 1);
  }

  #takeUnsynced(mark: number): FileChange[] {
    let count = 0;
    while (count < this.#unsynced.length && this.#unsynced[count]!.number < mark) count++;
    return this.#unsynced.splice(0, count).map(({ change }) => change);
  }

  #recomputeDirty(): void {
    this.#dirty.clear();
    this.#resizes = 0;
    this.#unsyncedFrom = Number.POSITIVE_INFINITY;
    this.#unsyncedEnd = 0;
    for (const { change } of this.#unsynced) this.#markUnsynced(change);
  }

  #markUnsynced(change: FileChange): void {
    for (const page of pagesOf(change)) this.#dirty.add(page);
    if (change.kind === 'write') {
      this.#unsyncedFrom = Math.min(this.#unsyncedFrom, change.position);
      this.#unsyncedEnd = Math.max(this.#unsyncedEnd, change.position + change.bytes.length);
    }
    if (change.kind !== 'size') return;
    this.#resizes++;
    // After a size change, every page from the new end on may differ between `seen` and `durable`.
    const end = Math.max(this.seen.sizeBytes, this.durable.sizeBytes);
    const first = Math.floor(change.sizeBytes / pageBytes);
    for (let page = first; page * pageBytes < end; page++) this.#dirty.add(page);
  }
}

/** A directory, with its visible (`seen`) and durable entries. */
export class SimDirectoryNode {
  readonly kind = 'directory';
  seen = new Map<string, SimNodeOnDisk>();
  durable = new Map<string, SimNodeOnDisk>();
  /** The holder of the lock, which lasts only while the holder is alive. */
  lockedBy: { readonly alive: boolean } | null = null;
}

/** The target of a directory entry. */
export type SimNodeOnDisk = SimFileNode | SimDirectoryNode;

function pagesOf(change: FileChange): number[] {
  const pages: number[] = [];
  if (change.kind === 'size') return pages;
  const from = change.kind === 'write' ? change.position : 0;
  const end = change.kind === 'write' ? from + change.bytes.length : change.sizeBytes;
  for (let page = Math.floor(from / pageBytes); page * pageBytes < end; page++) pages.push(page);
  return pages;
}

function applyTo(content: PagedBytes, change: FileChange): void {
  if (change.kind === 'write') content.write(change.bytes, change.position);
  else if (change.kind === 'size') content.truncate(change.sizeBytes);
  else content.allocate(change.sizeBytes);
}

/** Applies a change completely, not at all, or for a random subset of its sectors. */
function applyPartially(content: PagedBytes, change: FileChange, random: Random): void {
  const outcome = random.below(3);
  if (outcome === 0) return;
  if (outcome === 1 || change.kind !== 'write') {
    applyTo(content, change);
    return;
  }
  const { bytes, position } = change;
  for (let at = 0; at < bytes.length;) {
    const untilNext = sectorBytes - ((position + at) % sectorBytes);
    const end = Math.min(bytes.length, at + untilNext);
    if (random.fraction() < 0.5) content.write(bytes.subarray(at, end), position + at);
    at = end;
  }
}
