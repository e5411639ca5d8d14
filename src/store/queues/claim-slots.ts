/**
 * Limits the claims that a store's workers have pending. Calls are sent in order, so after a burst on
 * thousands of queues, every other call would wait behind all of their claims. An item's records would
 * also leave the members' caches before it completes.
 */

import { batchCallsMax } from '../../primitives/native/protocol.ts';
import { perStore } from '../runtime/per-store.ts';

/** These claims and their completions fill one batch. */
export const pendingClaimsMax = batchCallsMax / 2;

interface Waiter {
  readonly proceed: () => void;
  next: Waiter | undefined;
}

export class ClaimSlots {
  #free = pendingClaimsMax;
  #first: Waiter | undefined;
  #last: Waiter | undefined;

  /** Takes a slot. If it returns a promise, wait for that first. Callers proceed in order. */
  acquire(): Promise<void> | undefined {
    if (this.#free > 0) {
      this.#free--;
      return undefined;
    }
    return new Promise((proceed) => {
      const waiter = { proceed, next: undefined };
      if (this.#last === undefined) this.#first = waiter;
      else this.#last.next = waiter;
      this.#last = waiter;
    });
  }

  release(): void {
    const waiter = this.#first;
    this.#first = waiter?.next;
    if (this.#first === undefined) this.#last = undefined;
    if (waiter === undefined) this.#free++;
    else waiter.proceed();
  }
}

export const claimSlotsOf = perStore(() => new ClaimSlots());
