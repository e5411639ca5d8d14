/**
 * The application's side of read leases (`kv/store/read-leases/`). While it holds one, no write to a shared cache
 * is acknowledged before the member has raised its version on the board. A value that a read found current
 * therefore stays so while the versions from before that read are unchanged, also across gaps between leases.
 */
import { epochPlace, newBoard, placeOf, sumOf } from '../../kv/store/read-leases/board.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

export interface Witness {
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

  /** Take it before the keys are read. @param earlier that of other keys, which the result includes */
  witness(keys: readonly ByteString[], earlier?: Witness): Witness {
    const places = keys.map(placeOf).concat(earlier ? [] : epochPlace);
    const sum = sumOf(this.#board, places) + (earlier?.sum ?? 0);
    return { places: places.concat(earlier?.places ?? []), sum };
  }

  isUnchanged({ places, sum }: Witness): boolean {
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
