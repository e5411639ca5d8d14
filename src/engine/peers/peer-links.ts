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
  /** What had come on the link in use by then: more is a sign of life. */
  readonly bytesIn: number;
}

export interface Pair {
  inUse: Link;
  spare: Spare | undefined;
}

/** How long things take. */
export interface SparePatience {
  /** The link in use must have given a sign of life within this. */
  readonly trialMs: number;
  /** A spare is kept at least this long: something may still be on its way. */
  readonly graceMs: number;
  /** A spare is kept no longer, even if it is not drained. */
  readonly spareMsMax: number;
}

export class PeerLinks {
  /** The links to each peer that has one: messages go to the one in use. */
  readonly pairs = new Map<MemberId, Pair>();

  /** The links to the peer of `link` that must be dead because `link` has come up. */
  outlived(link: Link): readonly Link[] {
    const pair = this.pairs.get(link.peer);
    if (pair === undefined) return [];
    const known = pair.spare === undefined ? [pair.inUse] : [pair.spare.link, pair.inUse];
    return known.filter(({ dialed }) => dialed === link.dialed);
  }

  /**
   * Takes a link that is up, when those it has outlived are gone. Returns whether it is the peer's
   * only one.
   */
  add(link: Link, facts: { readonly self: MemberId; readonly nowMs: number }): boolean {
    const pair = this.pairs.get(link.peer);
    if (pair === undefined) {
      this.pairs.set(link.peer, { inUse: link, spare: undefined });
      return true;
    }
    const other = pair.inUse;
    const preferred = link.dialed === facts.self < link.peer ? link : other;
    const spare = preferred === link ? other : link;
    pair.inUse = preferred;
    pair.spare = { link: spare, sinceMs: facts.nowMs, bytesIn: preferred.bytesIn };
    return false;
  }

  /** A link is over. `down`: the peer has none any more. `replaced`: its spare is in use now. */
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

  /** The links to close now: drained spares, or links in use that gave no sign of life. */
  toClose(
    nowMs: number,
    patience: SparePatience,
    isDrained: (link: Link) => boolean,
  ): readonly Link[] {
    const links: Link[] = [];
    for (const { inUse, spare } of this.pairs.values()) {
      if (spare === undefined) continue;
      const ageMs = nowMs - spare.sinceMs;
      if (inUse.bytesIn === spare.bytesIn) {
        if (ageMs >= patience.trialMs) links.push(inUse);
        continue;
      }
      const drained = inUse.dialed && ageMs >= patience.graceMs && isDrained(spare.link);
      if (drained || ageMs >= patience.spareMsMax) links.push(spare.link);
    }
    return links;
  }
}
