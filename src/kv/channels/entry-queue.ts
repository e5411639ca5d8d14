/** The entries that wait for one direction of a channel session, with a gap wherever messages were dropped. */
import {
  anyChannel,
  type Entry,
  entryKinds,
  isOfCache,
  leadingGapsMax,
  marker,
  pageBytesMax,
  queueBytesMax,
  sizeOf,
} from './protocol.ts';

const gapsMax = 10_000;

export class EntryQueue {
  bytes = 0;
  /** The part of `bytes` that is from shared caches, which have a cap of their own. */
  #cacheBytes = 0;
  #entries = new Set<Entry>();
  /** The queued gaps that nothing of their channel follows, so that they cover further drops. */
  readonly #openGaps = new Map<string, Entry>();
  #gaps = 0;
  /** The channels whose gaps open the next packet. */
  readonly #leadingGaps = new Set<string>();

  get isEmpty(): boolean {
    return this.#entries.size + this.#leadingGaps.size === 0;
  }

  fits(entry: Entry): boolean {
    const used = isOfCache(entry) ? this.#cacheBytes : this.bytes - this.#cacheBytes;
    return used + sizeOf(entry) <= queueBytesMax;
  }

  push(entry: Entry): void {
    this.#entries.add(entry);
    this.bytes += sizeOf(entry);
    if (isOfCache(entry)) this.#cacheBytes += sizeOf(entry);
    this.#openGaps.delete(entry.channel);
    if (entry.kind === entryKinds.gap) this.#gaps++;
  }

  pushGap(name: string): void {
    const channel = this.#gaps < gapsMax ? name : anyChannel;
    if (this.#openGaps.has(name) || this.#openGaps.has(channel)) return;
    const gap = marker(entryKinds.gap, channel);
    this.push(gap);
    this.#openGaps.set(channel, gap);
  }

  prepend(entries: readonly Entry[]): void {
    const later = this.#entries;
    this.#entries = new Set();
    for (const entry of entries) this.push(entry);
    for (const entry of later) this.#entries.add(entry);
  }

  delete(entry: Entry): boolean {
    if (!this.#entries.delete(entry)) return false;
    this.bytes -= sizeOf(entry);
    if (isOfCache(entry)) this.#cacheBytes -= sizeOf(entry);
    if (entry.kind === entryKinds.gap) this.#gaps--;
    if (this.#openGaps.get(entry.channel) === entry) this.#openGaps.delete(entry.channel);
    return true;
  }

  /** Drops a queued message. That is usually the oldest, so its gap goes first. */
  withdraw(entry: Entry): boolean {
    if (!this.delete(entry)) return false;
    if (this.#leadingGaps.size < leadingGapsMax) this.#leadingGaps.add(entry.channel);
    else this.pushGap(entry.channel);
    return true;
  }

  /** Removes the entries of one packet. */
  take(): Entry[] {
    const page = [...this.#leadingGaps].map((channel) => marker(entryKinds.gap, channel));
    if (page.length > 0) this.#leadingGaps.clear();
    let bytes = 0;
    for (const entry of this.#entries) {
      bytes += sizeOf(entry);
      if (bytes > pageBytesMax && page.length > 0) break;
      page.push(entry);
      this.delete(entry);
    }
    // An old set's discarded tables would retain its entries until a full garbage collection.
    if (this.isEmpty) this.#entries = new Set();
    return page;
  }
}
