/**
 * Lets a follower respond to a batch that it has forwarded, if it applies the batch before the leader's
 * response arrives. Every replica computes the same results.
 */
import { equalBytes } from '../../base/compare-bytes.ts';
import { withAdditions } from '../../base/prototypes.ts';
import type { AppliedBatch } from '../../primitives/native/batch-runner.ts';

/** Each applied batch is compared with all that wait. Others get the leader's response. */
export const localResultLimits = { batches: 32, batchBytes: 16 * 1024 };

interface Waiter {
  readonly batch: Uint8Array;
  resolve(applied: AppliedBatch): void;
}

export class LocalResults {
  readonly #respond: (applied: AppliedBatch) => Uint8Array | undefined;
  #waiters: readonly Waiter[] = [];

  /** @param respond returns undefined if this member cannot respond */
  constructor(respond: (applied: AppliedBatch) => Uint8Array | undefined) {
    this.#respond = respond;
  }

  accepts(batch: Uint8Array): boolean {
    const { batches, batchBytes } = localResultLimits;
    return this.#waiters.length < batches && batch.length <= batchBytes;
  }

  /** Resolves to the local response or the leader's, whichever comes first. */
  async race(batch: Uint8Array, fromLeader: Promise<Uint8Array>): Promise<Uint8Array> {
    let waiter: Waiter | undefined;
    const applied = await new Promise<AppliedBatch | undefined>((resolve) => {
      const stop = (): void => resolve(undefined);
      waiter = { batch, resolve };
      this.#waiters = [...this.#waiters, waiter];
      fromLeader.then(stop, stop);
    });
    this.#waiters = this.#waiters.filter((each) => each !== waiter);
    return (applied && this.#respond(applied)) ?? (await fromLeader);
  }

  applied(batch: Uint8Array, applied: AppliedBatch): void {
    // The entry may be an earlier attempt. If that ran no calls, the waiting one still can.
    if (applied.results.length === 0) return;
    for (const waiter of this.#waiters)
      if (equalBytes(waiter.batch, batch)) withAdditions(() => waiter.resolve(applied));
  }
}
