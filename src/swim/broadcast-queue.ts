/**
 * The gossip broadcast queue. Each message is sent retransmitMult · ⌈log10(n + 1)⌉ times, which
 * reaches all n members with high probability. Priority goes to the least transmitted, then the
 * largest that fits, then the newest, so new information spreads first and packets are well filled.
 *
 * Invariants: at most `piecesMax` messages are queued, each of at most `pieceBytesMax`, since a
 * larger one could never be sent; only the newest per subject; at most `perGroupMax` per group.
 */
import { partitionPoint } from '../base/partition-point.ts';

/** A message to broadcast. */
export interface Broadcast {
  readonly bytes: Uint8Array;
  /** The message replaces any queued message with the same subject. */
  readonly subject?: string;
  /** The number of queued messages per group is limited. */
  readonly group?: string;
  /** Called when the message reaches its retransmit limit, is replaced or is dropped. */
  readonly finished?: () => void;
}

interface Piece {
  readonly broadcast: Broadcast;
  readonly order: number;
  sends: number;
}

export interface BroadcastLimits {
  readonly retransmitMult: number;
  readonly piecesMax: number;
  readonly pieceBytesMax: number;
  readonly perGroupMax: number;
  /** Called for each message that is dropped because of a limit. */
  readonly dropped: (reason: 'queue-full' | 'group-full' | 'too-large') => void;
}

/** Returns how many times each message is sent in a cluster of size `members`. */
export function retransmitLimit(retransmitMult: number, members: number): number {
  return retransmitMult * Math.ceil(Math.log10(members + 1));
}

export class BroadcastQueue {
  readonly #limits: BroadcastLimits;
  /** Indexed by transmit count. Each tier is sorted largest first, then newest first. */
  readonly #tiers: Piece[][] = [];
  readonly #bySubject = new Map<string, Piece>();
  /** Each group is sorted oldest first. */
  readonly #groups = new Map<string, Piece[]>();
  #length = 0;
  #order = 0;

  constructor(limits: BroadcastLimits) {
    this.#limits = limits;
  }

  get length(): number {
    return this.#length;
  }

  /** Whether any queued message has not been sent yet. */
  get hasUnsent(): boolean {
    return (this.#tiers[0]?.length ?? 0) > 0;
  }

  /** Returns the number of queued messages in this group. */
  lengthOfGroup(group: string): number {
    return this.#groups.get(group)?.length ?? 0;
  }

  add(broadcast: Broadcast): void {
    const { subject, group } = broadcast;
    if (broadcast.bytes.length > this.#limits.pieceBytesMax) {
      this.#limits.dropped('too-large');
      broadcast.finished?.();
      return;
    }
    const replaced = subject === undefined ? undefined : this.#bySubject.get(subject);
    if (replaced !== undefined) this.#finish(replaced);
    const pieces = group === undefined ? undefined : this.#groups.get(group);
    if (pieces !== undefined && pieces.length >= this.#limits.perGroupMax) {
      this.#finish(pieces[0]!);
      this.#limits.dropped('group-full');
    }
    if (this.#length >= this.#limits.piecesMax) {
      this.#finish(this.#leastUseful());
      this.#limits.dropped('queue-full');
    }
    const piece: Piece = { broadcast, order: this.#order++, sends: 0 };
    this.#insert(piece);
    this.#length++;
    if (subject !== undefined) this.#bySubject.set(subject, piece);
    if (group !== undefined) {
      const waiting = this.#groups.get(group);
      if (waiting === undefined) this.#groups.set(group, [piece]);
      else waiting.push(piece);
    }
  }

  /**
   * Appends the next messages to send to `pieces`, up to `bytesMax` with `overheadBytes` added per
   * message. Returns the number of bytes used.
   */
  take(
    into: Uint8Array[],
    options: { members: number; overheadBytes: number; bytesMax: number; piecesMax: number },
  ): number {
    if (this.#length === 0) return 0;
    const limit = retransmitLimit(this.#limits.retransmitMult, options.members);
    let bytesLeft = options.bytesMax;
    let piecesLeft = options.piecesMax;
    const taken: Piece[] = [];
    for (let sends = 0; sends < this.#tiers.length; sends++) {
      const tier = this.#tiers[sends]!;
      for (let at = 0; at < tier.length && piecesLeft > 0;) {
        const piece = tier[at]!;
        const length = piece.broadcast.bytes.length + options.overheadBytes;
        if (length > bytesLeft) {
          at++;
          continue;
        }
        tier.splice(at, 1);
        taken.push(piece);
        into.push(piece.broadcast.bytes);
        bytesLeft -= length;
        piecesLeft--;
      }
    }
    // Raise the transmit counts only after selecting, so that no message is picked twice for a
    // packet.
    for (const piece of taken) {
      piece.sends++;
      if (piece.sends >= limit) this.#forget(piece);
      else this.#insert(piece);
    }
    return options.bytesMax - bytesLeft;
  }

  clear(): void {
    while (this.#length > 0) this.#finish(this.#leastUseful());
  }

  #insert(piece: Piece): void {
    while (this.#tiers.length <= piece.sends) this.#tiers.push([]);
    const tier = this.#tiers[piece.sends]!;
    const length = piece.broadcast.bytes.length;
    const place = partitionPoint(0, tier.length, (at) => {
      const other = tier[at]!;
      const otherLength = other.broadcast.bytes.length;
      return otherLength > length || (otherLength === length && other.order > piece.order);
    });
    tier.splice(place, 0, piece);
  }

  /** Returns the oldest of the most transmitted messages. */
  #leastUseful(): Piece {
    for (let sends = this.#tiers.length - 1; ; sends--) {
      const tier = this.#tiers[sends]!;
      if (tier.length > 0) return tier.reduce((a, b) => (a.order < b.order ? a : b));
    }
  }

  #finish(piece: Piece): void {
    const tier = this.#tiers[piece.sends]!;
    tier.splice(tier.indexOf(piece), 1);
    this.#forget(piece);
  }

  #forget(piece: Piece): void {
    const { subject, group, finished } = piece.broadcast;
    this.#length--;
    if (subject !== undefined && this.#bySubject.get(subject) === piece) {
      this.#bySubject.delete(subject);
    }
    if (group !== undefined) {
      const waiting = this.#groups.get(group)!;
      waiting.splice(waiting.indexOf(piece), 1);
      if (waiting.length === 0) this.#groups.delete(group);
    }
    finished?.();
  }
}
