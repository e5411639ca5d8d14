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
  #waiters: readonly Waiter[] = [];

  accepts(batch: Uint8Array): boolean {
    const { batches, batchBytes } = localResultLimits;
    return this.#waiters.length < batches && batch.length <= batchBytes;
  }

  /** The batch's local results, or undefined if the leader's response or failure comes first. */
  async before(fromLeader: Promise<unknown>, batch: Uint8Array): Promise<AppliedBatch | undefined> {
    let waiter: Waiter | undefined;
    const applied = await new Promise<AppliedBatch | undefined>((resolve) => {
      const stop = (): void => resolve(undefined);
      waiter = { batch, resolve };
      this.#waiters = [...this.#waiters, waiter];
      fromLeader.then(stop, stop);
    });
    this.#waiters = this.#waiters.filter((each) => each !== waiter);
    return applied;
  }

  applied(batch: Uint8Array, applied: AppliedBatch): void {
    // The entry may be an earlier attempt. If that ran no calls, the waiting one still can.
    if (applied.results.length === 0) return;
    for (const waiter of this.#waiters)
      if (equalBytes(waiter.batch, batch)) withAdditions(() => waiter.resolve(applied));
  }
}
