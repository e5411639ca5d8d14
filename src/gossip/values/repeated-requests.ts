/**
 * Notices entries that a peer keeps asking for although it was sent them. Releases up to 0.7 report
 * neither their clock nor their free space, so that is the only sign that they reject an entry.
 */
import type { Entry } from './entry.ts';

/** Fewer requests in a row can be due to lost packets. */
const requestsMin = 3;

/** A peer's requests in its last comparison. */
interface Requests {
  /** The last round that had started by then. Up to it, the peer may not have had our response. */
  readonly lastRound: number;
  /** For each entry, in how many comparisons in a row it was requested. */
  readonly counts: ReadonlyMap<Entry, number>;
}

export class RepeatedRequests {
  readonly #byPeer = new Map<string, Requests>();

  /** Records what `peer` asked for in `round`, and returns the entries that it keeps asking for. */
  record(
    peer: string,
    entries: readonly Entry[],
    { round, lastRound }: { round: number; lastRound: number },
  ): Entry[] {
    const before = this.#byPeer.get(peer);
    if (before !== undefined && round <= before.lastRound) return [];
    const counts = new Map(entries.map((entry) => [entry, (before?.counts.get(entry) ?? 0) + 1]));
    if (counts.size === 0) this.#byPeer.delete(peer);
    else this.#byPeer.set(peer, { lastRound, counts });
    return entries.filter((entry) => counts.get(entry)! >= requestsMin);
  }

  /** Forgets all other peers. */
  keepOnly(peers: readonly string[]): void {
    for (const peer of this.#byPeer.keys()) if (!peers.includes(peer)) this.#byPeer.delete(peer);
  }
}
