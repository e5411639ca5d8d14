/**
 * The broadcast queue of new entries. As in SWIM, each is sent
 * `retransmitMult · ceil(log10(n + 1))` times, to a few random members per interval, least
 * transmitted first. It reaches all members within a few intervals, and anti-entropy repairs any
 * losses.
 *
 * There is one broadcast per key, so the queue is bounded by the store's size.
 */
import { type Entry, encodeEntry, idOf } from './entry.ts';
import { deltaOverheadBytes } from './message.ts';

/** The maximum number of entries in one `delta` message, so that the count fits in one byte. */
const entriesPerDeltaMax = 127;

interface Broadcast {
  readonly entry: Entry;
  readonly bytes: number;
  sends: number;
}

/** The queue of recent entries to gossip. */
export class Broadcasts {
  readonly #queue = new Map<string, Broadcast>();

  /** The number of entries still being gossiped. */
  get size(): number {
    return this.#queue.size;
  }

  /** Queues `entry`, replacing any older entry with the same key. */
  add(entry: Entry): void {
    const id = idOf(entry);
    // Delete first to move the entry to the end of the map: that order breaks ties in `take`.
    this.#queue.delete(id);
    this.#queue.set(id, { entry, bytes: encodeEntry(entry).length, sends: 0 });
  }

  /**
   * Returns the entries for one message: as many as fit in `bytesMax`, or a single larger one,
   * which needs a stream. Counts them as sent, and drops those sent `sendsMax` times.
   */
  take(bytesMax: number, sendsMax: number): Entry[] {
    const waiting = [...this.#queue].sort(([, a], [, b]) => a.sends - b.sends);
    const taken: Entry[] = [];
    let left = bytesMax - deltaOverheadBytes;
    for (const [id, broadcast] of waiting) {
      const large = broadcast.bytes > bytesMax - deltaOverheadBytes;
      if (large ? taken.length > 0 : broadcast.bytes > left) continue;
      taken.push(broadcast.entry);
      left -= broadcast.bytes;
      broadcast.sends++;
      if (broadcast.sends >= sendsMax) this.#queue.delete(id);
      if (large || taken.length === entriesPerDeltaMax) break;
    }
    return taken;
  }
}
