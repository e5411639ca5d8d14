/**
 * The two transfers of shared values that a caller waits for: pulling them after a start, and
 * handing them over before a leave. Both repeat anti-entropy until a peer's response proves enough.
 *
 * Invariant: a member that is leaving confirms nothing. Whatever it confirmed earlier is part of its
 * own handover, so members that leave together cannot lose an entry between them.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { type EntryKey, idOf } from './entry.ts';
import type { Comparison, Outgoing, ValuesReplica } from './replica.ts';

/** How long to wait for a peer's response. It doubles with each miss, for slow links. */
const responseMs = 1_000;
const responseMsMax = 8_000;

/** How long a pull waits for members that are alive but do not respond. */
const pullMsMax = 60_000;

/** The dependencies of {@link Transfers}. */
export interface TransferOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly fanout: number;
  readonly gossipIntervalMs: number;
  /** How long a handover may take. */
  readonly handOverMs: number;
  /** Returns the other live members that share values. */
  readonly peers: () => readonly string[];
  /** Returns the joins in flight, which may add peers. */
  readonly joins: () => readonly Promise<unknown>[];
  readonly send: (outgoing: Outgoing) => void;
}

export class Transfers {
  readonly #replica: ValuesReplica;
  readonly #options: TransferOptions;
  /** Each receives every comparison, and undefined on closing. */
  readonly #waiting = new Set<(comparison: Comparison | undefined) => void>();
  #closed = false;

  constructor(replica: ValuesReplica, options: TransferOptions) {
    this.#replica = replica;
    this.#options = options;
  }

  compared(comparison: Comparison): void {
    for (const waiter of [...this.#waiting]) waiter(comparison);
  }

  close(): void {
    this.#closed = true;
    for (const waiter of [...this.#waiting]) waiter(undefined);
  }

  /**
   * Compares with a synced member. If there is none, any member may be the only one that has a
   * value, so it compares with all. Resolves with the last one's name.
   */
  async pull(signal: AbortSignal | undefined): Promise<string | undefined> {
    const { clock, peers } = this.#options;
    const endMs = clock.monotonicMs() + pullMsMax;
    const isJoining = watchJoins(this.#options);
    const misses = new Map<string, number>();
    let missing: readonly string[] = [];
    let compared = new Set<string>();
    let last: string | undefined;
    for (;;) {
      signal?.throwIfAborted();
      if (this.#closed) throw new QuorateError('gossip-stopped', 'the agent is closed');
      const present = new Set(peers());
      // A member that went may have handed its entries to one that we have already asked.
      const hasOneGone = missing.some((name) => !present.has(name) && !compared.has(name));
      if (hasOneGone) compared = new Set();
      missing = [...present].filter((name) => !compared.has(name));
      if (clock.monotonicMs() >= endMs && missing.length > 0) throw pullTimeout(missing);
      if (missing.length === 0 && !isJoining()) break;
      const peer = this.#mostResponsive(missing, misses);
      if (peer === undefined) {
        await this.#wait(this.#options.gossipIntervalMs, { signal });
        continue;
      }
      const missed = misses.get(peer) ?? 0;
      const timeoutMs = Math.min(responseMsMax, responseMs * 2 ** missed);
      const comparison = await this.#ask(peer, timeoutMs, signal);
      if (comparison?.isSynced) return peer;
      if (comparison === undefined || this.#mayKnowOthers(comparison)) {
        misses.set(peer, missed + 1);
        await this.#wait(this.#options.gossipIntervalMs, { signal });
        continue;
      }
      compared.add(peer);
      last = peer;
    }
    // A lone member has learned nothing that others could rely on.
    if (last !== undefined) this.#replica.markSynced();
    return last;
  }

  /** Offers all entries to a few members that stay. Resolves with the keys that none confirmed. */
  async handOver(): Promise<EntryKey[]> {
    const { clock, peers, fanout, handOverMs, gossipIntervalMs } = this.#options;
    this.#replica.standing = 'leaving';
    const endMs = clock.monotonicMs() + handOverMs;
    const leftMs = () => Math.max(0, endMs - clock.monotonicMs());
    const isJoining = watchJoins(this.#options);
    const unconfirmed = new Map(
      [...this.#replica.table.entriesIn()].map((entry) => [idOf(entry), entry]),
    );
    const leaving = new Set<string>();
    const misses = new Map<string, number>();
    const offer = async (peer: string): Promise<void> => {
      const missed = misses.get(peer) ?? 0;
      const comparison = await this.#ask(peer, Math.min(leftMs(), responseMs * 2 ** missed));
      if (comparison === undefined) misses.set(peer, missed + 1);
      else if (comparison.report?.standing === 'leaving') leaving.add(peer);
      else {
        // The wanted entries have just been sent. The next comparison shows whether they arrived.
        const wanted = new Set(comparison.wanted.map(idOf));
        for (const id of unconfirmed.keys()) if (!wanted.has(id)) unconfirmed.delete(id);
      }
    };
    while (unconfirmed.size > 0 && leftMs() > 0 && !this.#closed) {
      const staying = new Set(peers().filter((name) => !leaving.has(name)));
      if (staying.size === 0 && !isJoining()) break;
      const offers: Promise<void>[] = [];
      while (offers.length < fanout && staying.size > 0) {
        const peer = this.#mostResponsive([...staying], misses)!;
        staying.delete(peer);
        offers.push(offer(peer));
      }
      await Promise.all(offers);
      if (unconfirmed.size > 0) await this.#wait(Math.min(leftMs(), gossipIntervalMs));
    }
    return [...unconfirmed.values()];
  }

  /** Whether the peer may lead to members that we have not heard of yet. */
  #mayKnowOthers({ report }: Comparison): boolean {
    if (report === undefined) return false;
    return report.isJoining || report.peerCount > this.#options.peers().length;
  }

  /** Picks at random among the peers that have missed the fewest responses. */
  #mostResponsive(
    peers: readonly string[],
    misses: ReadonlyMap<string, number>,
  ): string | undefined {
    const missesOf = (name: string) => misses.get(name) ?? 0;
    const fewest = peers.reduce((min, name) => Math.min(min, missesOf(name)), Number.MAX_VALUE);
    const best = peers.filter((name) => missesOf(name) === fewest);
    return best[this.#options.random.below(Math.max(1, best.length))];
  }

  /** Compares with `peer`. Resolves with undefined if that does not finish in time. */
  #ask(peer: string, timeoutMs: number, signal?: AbortSignal): Promise<Comparison | undefined> {
    const summaries = this.#replica.compare(peer);
    const { round } = this.#replica;
    const wants = (each: Comparison) => each.peer === peer && each.round >= round;
    const response = this.#wait(timeoutMs, { signal, wants });
    for (const summary of summaries) this.#options.send(summary);
    return response;
  }

  /** Waits for a comparison that it `wants`. Ends early, without one, on an abort or on closing. */
  #wait(
    timeoutMs: number,
    {
      signal,
      wants,
    }: { signal?: AbortSignal | undefined; wants?: (each: Comparison) => boolean } = {},
  ): Promise<Comparison | undefined> {
    if (this.#closed) return Promise.resolve(undefined);
    return new Promise((resolve) => {
      const waiter = (comparison: Comparison | undefined): void => {
        if (comparison !== undefined && !wants?.(comparison)) return;
        timer();
        this.#waiting.delete(waiter);
        signal?.removeEventListener('abort', end);
        resolve(comparison);
      };
      const end = () => waiter(undefined);
      const timer = this.#options.clock.after(timeoutMs, end);
      this.#waiting.add(waiter);
      signal?.addEventListener('abort', end);
    });
  }
}

function pullTimeout(missing: readonly string[]): QuorateError {
  const text = `could not pull shared values from ${missing.length} live members, such as "${missing[0]}", within ${pullMsMax} ms. Check that UDP and TCP reach them`;
  return new QuorateError('timeout', text);
}

/** Returns a function that tells whether a join that is in flight now still is. */
export function watchJoins({ joins }: Pick<TransferOptions, 'joins'>): () => boolean {
  const earlier = joins();
  return () => joins().some((join) => earlier.includes(join));
}
