/**
 * Chooses between links to a peer. Both sides dial, so two links may open. Each side independently
 * prefers the one dialed by the lower id, and that member closes the spare once it has drained.
 *
 * The preferred link may be half-open, which is why the peer redialed. So it is pinged, and the
 * spare replaces it on timeout. A second link from the same dialer means that the older one is
 * dead. For links from another process, see identity-claims.ts.
 */
import type { MemberId } from '../../raft/entry.ts';
import type { Link } from './link.ts';

interface Spare {
  readonly link: Link;
  readonly sinceMs: number;
  /**
   * The active link's `bytesIn` when a second link came up. An increase shows that the first is
   * alive.
   */
  readonly bytesIn: number;
}

export interface Pair {
  inUse: Link;
  spare: Spare | undefined;
}

/** The timeouts for choosing between two links. */
export interface SpareTimeouts {
  /** The active link is closed unless it receives data within this time. */
  readonly trialMs: number;
  /** A spare is kept at least this long, because data may still be in flight. */
  readonly graceMs: number;
  /** A spare is closed after this long, even if it has not drained. */
  readonly spareMsMax: number;
}

export class PeerLinks {
  /** The links to each connected peer. Messages are sent on `inUse`. */
  readonly pairs = new Map<MemberId, Pair>();

  /** The peer's links that were dialed by the same side as `link`, and so must be dead. */
  outlived(link: Link): readonly Link[] {
    const pair = this.pairs.get(link.peer);
    if (pair === undefined) return [];
    const known = pair.spare === undefined ? [pair.inUse] : [pair.spare.link, pair.inUse];
    return known.filter(({ dialed }) => dialed === link.dialed);
  }

  /**
   * Adds an established link, after its {@link outlived} links were removed. Returns whether it is
   * the peer's only link.
   */
  add(link: Link, fields: { readonly self: MemberId; readonly nowMs: number }): boolean {
    const pair = this.pairs.get(link.peer);
    if (pair === undefined) {
      this.pairs.set(link.peer, { inUse: link, spare: undefined });
      return true;
    }
    const other = pair.inUse;
    const preferred = link.dialed === fields.self < link.peer ? link : other;
    const spare = preferred === link ? other : link;
    pair.inUse = preferred;
    pair.spare = { link: spare, sinceMs: fields.nowMs, bytesIn: preferred.bytesIn };
    return false;
  }

  /** Removes a closed link. `down`: the peer has no link left. `replaced`: the spare took over. */
  remove(link: Link): 'down' | 'replaced' | 'unused' {
    const pair = this.pairs.get(link.peer);
    if (pair?.spare?.link === link) pair.spare = undefined;
    if (pair?.inUse !== link) return 'unused';
    if (pair.spare === undefined) {
      this.pairs.delete(link.peer);
      return 'down';
    }
    pair.inUse = pair.spare.link;
    pair.spare = undefined;
    return 'replaced';
  }

  /** The links to close now: drained or expired spares, and active links that stayed silent. */
  toClose(
    nowMs: number,
    timeouts: SpareTimeouts,
    isDrained: (link: Link) => boolean,
  ): readonly Link[] {
    const links: Link[] = [];
    for (const { inUse, spare } of this.pairs.values()) {
      if (spare === undefined) continue;
      const ageMs = nowMs - spare.sinceMs;
      if (inUse.bytesIn === spare.bytesIn) {
        if (ageMs >= timeouts.trialMs) links.push(inUse);
        continue;
      }
      const drained = inUse.dialed && ageMs >= timeouts.graceMs && isDrained(spare.link);
      if (drained || ageMs >= timeouts.spareMsMax) links.push(spare.link);
    }
    return links;
  }
}
