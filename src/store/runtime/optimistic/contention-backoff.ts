/**
 * Fairness on a contended key of plain etcd. The process nearest to the leader would win every race, so
 * one that keeps losing leaves a yield request with its round-trip time. The next winner removes the
 * request and pauses long enough for the loser to commit.
 */
import { deleteRequest, putRequest } from '../../../mvcc/make-request.ts';
import type { DeleteRangeRequest, KeyValue, TxnOperation } from '../../../mvcc/request.ts';
import type { RetryingClient } from '../../backends/calls/retrying-client.ts';
import { keyText, ownPrefix } from '../../backends/key-layout.ts';
import type { Session } from '../session.ts';

const roundTripMsMax = 500;

export class ContentionBackoff {
  readonly #client: RetryingClient;
  readonly #prefix: string;
  /** How long the last attempt took if it lost to another writer; otherwise 0. */
  #roundTripMs = 0;
  #lease = 0n;
  #freeAtMs = 0;

  constructor(client: RetryingClient, key: string) {
    this.#client = client;
    this.#prefix = `${ownPrefix}turn/${key.slice(ownPrefix.length)}/`;
  }

  /**
   * The operation that deletes and returns other processes' requests to pause. Every write has it
   * in its success branch.
   */
  get takeRequests(): DeleteRangeRequest {
    return deleteRequest(this.#prefix, { prefix: true, prevKv: true });
  }

  /**
   * Asks the next winner to pause. Part of the transaction's failure branch. Empty on the first
   * conflict, which usually means only that a cached value was stale.
   */
  yieldRequest({ lease, id }: Session): readonly TxnOperation[] {
    this.#lease = lease;
    return this.#roundTripMs === 0
      ? []
      : [putRequest(this.#prefix + id, String(this.#roundTripMs), { lease })];
  }

  lost(tookMs: number): void {
    this.#roundTripMs = Math.min(Math.ceil(tookMs), roundTripMsMax);
  }

  /** @param requests what {@link ContentionBackoff.takeRequests} deleted */
  won(requests: readonly KeyValue[]): void {
    this.#roundTripMs = 0;
    const others = requests.filter(({ lease }) => lease !== this.#lease);
    const neededMs = Math.max(0, ...others.map(({ value }) => Number(keyText(value)) || 0));
    // Pause for two round trips: the loser's attempt in flight fails too, and only its next can
    // win.
    this.#freeAtMs = this.#client.clock.monotonicMs() + 2 * Math.min(neededMs, roundTripMsMax);
  }

  /** Resolves when this process may write again; usually undefined. */
  get free(): Promise<void> | undefined {
    const leftMs = this.#freeAtMs - this.#client.clock.monotonicMs();
    return leftMs <= 0 ? undefined : this.#client.rest(leftMs);
  }
}
