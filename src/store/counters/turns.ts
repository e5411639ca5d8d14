/**
 * Turns at a key that several processes change at once, each by what it was. The one beside the leader would always be
 * the quickest, and the others would ask in vain for as long as it had something to do. So who is too late again
 * and again leaves a wish beside the key, which says how long he needs. The next write takes the wish away, and
 * whoever made it stays off the key until the other has had his chance.
 */
import { deleteRequest, putRequest } from '../../mvcc/make-request.ts';
import type { DeleteRangeRequest, KeyValue, TxnOperation } from '../../mvcc/request.ts';
import { ownPrefix, strictText } from '../key-layout.ts';
import type { Asking } from '../runtime/asking.ts';
import type { Session } from '../runtime/session.ts';

/** The longest that others wait for somebody: what takes longer is not just far away. */
const neededMsMax = 500;

export class Turns {
  readonly #asking: Asking;
  readonly #prefix: string;
  /** How long the last attempt took, if somebody was quicker; 0: nobody was. */
  #neededMs = 0;
  #lease = 0n;
  #freeAtMs = 0;

  /** @param key of the cluster's keys: what the turns are about */
  constructor(asking: Asking, key: string) {
    this.#asking = asking;
    this.#prefix = `${ownPrefix}turn/${key.slice(ownPrefix.length)}/`;
  }

  /** Goes with every write. */
  get taken(): DeleteRangeRequest {
    return deleteRequest(this.#prefix, { prefix: true, prevKv: true });
  }

  /**
   * Goes with every write, for the case that somebody is quicker. The first time that is nothing: it is usual, since
   * the state that was remembered may be old.
   */
  wish({ lease }: Session): readonly TxnOperation[] {
    this.#lease = lease;
    if (this.#neededMs === 0) return [];
    return [putRequest(`${this.#prefix}${lease.toString(16)}`, String(this.#neededMs), { lease })];
  }

  /** Somebody was quicker. */
  lost(tookMs: number): void {
    this.#neededMs = Math.min(Math.ceil(tookMs), neededMsMax);
  }

  /** @param wishes what {@link Turns.taken} has taken away */
  won(wishes: readonly KeyValue[]): void {
    this.#neededMs = 0;
    const others = wishes.filter(({ lease }) => lease !== this.#lease);
    const neededMs = Math.max(0, ...others.map(({ value }) => Number(strictText(value)) || 0));
    // One attempt may be under way that comes too late, too; the next one knows what was written last.
    const pauseMs = 2 * Math.min(neededMs, neededMsMax);
    this.#freeAtMs = this.#asking.clock.monotonicMs() + pauseMs;
  }

  /** Waits while it is the others' turn; undefined, usually: it is not. */
  get free(): Promise<void> | undefined {
    const leftMs = this.#freeAtMs - this.#asking.clock.monotonicMs();
    return leftMs <= 0 ? undefined : this.#asking.rest(leftMs);
  }
}
