/**
 * Decides when leases expire. Only a leader does this, from the moment it is sure that it leads. It then
 * gives every lease its full time, or the remaining time that was last recorded, plus an election
 * timeout, so that no lease expires early because the leader changed. Keeping a lease alive needs no
 * entry in the log.
 *
 * Leases are bucketed by their earliest expiry, in one-second slots. A renewed lease is moved only
 * when its old slot is due.
 */

interface Term {
  ttlSeconds: number;
  endsMs: number;
  /** The one slot that it lies in. */
  slot: number;
}

const SLOT_MS = 1000;

export class LeaseClock {
  readonly #leases = new Map<bigint, Term>();
  readonly #slots = new Map<number, Set<bigint>>();
  /** All slots before this one have been looked at. */
  #nextSlot = 0;

  get size(): number {
    return this.#leases.size;
  }

  /** Forgets all: this member does not lead any more, or begins to. */
  clear(nowMs: number): void {
    this.#leases.clear();
    this.#slots.clear();
    this.#nextSlot = Math.floor(nowMs / SLOT_MS);
  }

  /** @param ttlSeconds from each renewal on */
  set(id: bigint, ttlSeconds: number, endsMs: number): void {
    this.remove(id);
    this.#leases.set(id, { ttlSeconds, endsMs, slot: this.#place(id, endsMs) });
  }

  remove(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    // Its slot may come up only in years.
    const slot = this.#slots.get(lease.slot);
    slot?.delete(id);
    if (slot?.size === 0) this.#slots.delete(lease.slot);
  }

  /** The lease has its whole time again; returns that, or undefined where there is no such lease. */
  renew(id: bigint, nowMs: number): number | undefined {
    const lease = this.#leases.get(id);
    // One whose time is up is as good as revoked, though the log does not say so yet.
    if (lease === undefined || lease.endsMs <= nowMs) return undefined;
    lease.endsMs = nowMs + lease.ttlSeconds * 1000;
    return lease.ttlSeconds;
  }

  /** Seconds left, rounded up; at least 0. */
  secondsLeft(id: bigint, nowMs: number): number | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined ? undefined : Math.max(0, Math.ceil((lease.endsMs - nowMs) / 1000));
  }

  /** Leases whose time is up, at most so many; each is given again a second later if it remains. */
  expired(nowMs: number, countMax: number): readonly bigint[] {
    const ended: bigint[] = [];
    const current = Math.floor(nowMs / SLOT_MS);
    while (this.#nextSlot <= current) {
      const slot = this.#slots.get(this.#nextSlot);
      for (const id of [...(slot ?? [])]) {
        if (ended.length >= countMax) return ended;
        slot!.delete(id);
        const lease = this.#leases.get(id)!;
        const isUp = lease.endsMs <= nowMs;
        if (isUp) ended.push(id);
        lease.slot = this.#place(id, isUp ? nowMs + SLOT_MS : lease.endsMs);
      }
      // The slot of this second may still get some.
      if (this.#nextSlot === current) break;
      this.#slots.delete(this.#nextSlot++);
    }
    return ended;
  }

  /** Leases that have long to go: how much of it is left, to be noted for the next leader. */
  *longTerms(nowMs: number, atLeastSeconds: number): Generator<{ id: bigint; seconds: number }> {
    for (const [id, { ttlSeconds, endsMs }] of this.#leases) {
      if (ttlSeconds < atLeastSeconds) continue;
      yield { id, seconds: Math.max(1, Math.ceil((endsMs - nowMs) / 1000)) };
    }
  }

  /** Answers the slot. */
  #place(id: bigint, endsMs: number): number {
    const at = Math.max(Math.floor(endsMs / SLOT_MS), this.#nextSlot);
    const slot = this.#slots.get(at);
    if (slot === undefined) this.#slots.set(at, new Set([id]));
    else slot.add(id);
    return at;
  }
}
