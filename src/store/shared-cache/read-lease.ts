/**
 * Serves hits without a request. This is the application's side; the member's is in `kv/store/read-leases/`.
 *
 * The member counts the cache writes that it applies, in an array that it shares with this thread: the **board**.
 * A key, a tag and a cache's head each have one place there, chosen by hash. A value's **baseline** is the places
 * that it depends on, and the sum of their counts. Counts only rise, so an equal sum means that none has changed.
 *
 *     this process                          its member              the leader
 *     get(a): notes the baseline, 7
 *       reads the store: `a` is current
 *       asks for a lease ─────────────────────────────────────────► grants 200 ms
 *     get(a): the sum is 7, a hit
 *                                                                   commits another process's delete(a)
 *                                           applies it: 7 → 8
 *                                           reports that ─────────► only now acknowledges the delete
 *     get(a): the sum is 8, so it reads
 *
 * If the member does not report, the leader waits until the lease has ended, and this process has stopped using it.
 * A new lease begins only once the member has applied all earlier writes, so a baseline outlasts a gap between leases.
 */
import { epochPlace, newBoard, placeOf, sumOf } from '../../kv/store/read-leases/board.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

export interface Baseline {
  readonly places: readonly number[];
  readonly sum: number;
}

const retryMs = 50;

export class ReadLease {
  readonly #core: Core;
  readonly #board = newBoard();
  /** By both clocks, because the monotonic one may stop while the machine is suspended. */
  #until = { monotonicMs: 0, wallMs: 0 };
  /** Infinity while it is asking. */
  #askAtMs = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  /** Asks again in the second half of a lease, so a process that does not read holds none. */
  isHeld(wallMs: number): boolean {
    const { clock, client } = this.#core;
    if (client.closed.aborted) return false;
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#askAtMs) void this.#ask(nowMs, wallMs);
    return nowMs < this.#until.monotonicMs && wallMs < this.#until.wallMs;
  }

  /**
   * Take it before the store is read. Otherwise it could include a write that the read has missed.
   * @param names the head and the counters that the value depends on
   */
  baseline(names: readonly ByteString[]): Baseline {
    // The member raises `epochPlace` when it may have missed writes, as after a snapshot.
    const places = [epochPlace];
    return this.extend({ places, sum: sumOf(this.#board, places) }, names);
  }

  /** Adds the counters that a later read finds the value to depend on. Call it before that read. */
  extend({ places, sum }: Baseline, names: readonly ByteString[]): Baseline {
    const added = names.map(placeOf);
    return { places: added.concat(places), sum: sum + sumOf(this.#board, added) };
  }

  isUnchanged({ places, sum }: Baseline): boolean {
    return sumOf(this.#board, places) === sum;
  }

  async #ask(sentMs: number, wallMs: number): Promise<void> {
    const { client, clock, logger } = this.#core;
    this.#askAtMs = Number.POSITIVE_INFINITY;
    const forMs = await client.backend.leaseReads(this.#board).catch((err: unknown) => {
      logger.debug({ err }, 'could not get a read lease');
      return 0;
    });
    if (forMs > 0) this.#until = { monotonicMs: sentMs + forMs, wallMs: wallMs + forMs };
    this.#askAtMs = forMs > 0 ? sentMs + forMs / 2 : clock.monotonicMs() + retryMs;
  }
}

export const readLeaseOf: (core: Core) => ReadLease = perStore((core) => new ReadLease(core));
