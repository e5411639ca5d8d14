/**
 * Decides when leases expire. Only a leader does this, from the moment it is sure that it leads. It
 * then gives every lease its full time, or the remaining time that was last recorded, plus an
 * election timeout, so that no lease expires early because the leader changed. Keeping a lease
 * alive needs no entry in the log.
 *
 * Leases are bucketed by their earliest expiry, in one-second slots. A renewed lease is moved only
 * when its old slot is due.
 */

interface Term {
  ttlSeconds: number;
  endsMs: number;
  /** The one-second expiry bucket that currently holds this lease. */
  slot: number;
}

const SLOT_MS = 1000;

export class LeaseClock {
  readonly #leases = new Map<bigint, Term>();
  readonly #slots = new Map<number, Set<bigint>>();
  /** The first expiry bucket that has not been processed yet. */
  #nextSlot = 0;

  get size(): number {
    return this.#leases.size;
  }

  /** Drops all leases. Called when this member gains or loses leadership. */
  clear(nowMs: number): void {
    this.#leases.clear();
    this.#slots.clear();
    this.#nextSlot = Math.floor(nowMs / SLOT_MS);
  }

  /** @param ttlSeconds the TTL that each renewal restores */
  set(id: bigint, ttlSeconds: number, endsMs: number): void {
    this.remove(id);
    this.#leases.set(id, { ttlSeconds, endsMs, slot: this.#place(id, endsMs) });
  }

  remove(id: bigint): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    // Remove the lease from its expiry bucket now, since that may not be due for years.
    const slot = this.#slots.get(lease.slot);
    slot?.delete(id);
    if (slot?.size === 0) this.#slots.delete(lease.slot);
  }

  /**
   * Restores a lease's full TTL and returns it. Undefined if the lease is unknown or has expired.
   */
  renew(id: bigint, nowMs: number): number | undefined {
    const lease = this.#leases.get(id);
    // An expired lease cannot be renewed, even if its revocation is not committed yet.
    if (lease === undefined || lease.endsMs <= nowMs) return undefined;
    lease.endsMs = nowMs + lease.ttlSeconds * 1000;
    return lease.ttlSeconds;
  }

  /** Seconds left, by default rounded up; at least 0. */
  secondsLeft(id: bigint, nowMs: number, round = Math.ceil): number | undefined {
    const lease = this.#leases.get(id);
    return lease === undefined ? undefined : Math.max(0, round((lease.endsMs - nowMs) / 1000));
  }

  /** Returns up to `countMax` expired leases. Each is returned again every second until removed. */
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
      // More leases may still be added to the current slot.
      if (this.#nextSlot === current) break;
      this.#slots.delete(this.#nextSlot++);
    }
    return ended;
  }

  /** Yields the remaining time of leases with long TTLs, to checkpoint for the next leader. */
  *longTerms(nowMs: number, atLeastSeconds: number): Generator<{ id: bigint; seconds: number }> {
    for (const [id, { ttlSeconds, endsMs }] of this.#leases) {
      if (ttlSeconds < atLeastSeconds) continue;
      yield { id, seconds: Math.max(1, Math.ceil((endsMs - nowMs) / 1000)) };
    }
  }

  /** Adds a lease to the slot of `endsMs`, and returns that slot. */
  #place(id: bigint, endsMs: number): number {
    const at = Math.max(Math.floor(endsMs / SLOT_MS), this.#nextSlot);
    const slot = this.#slots.get(at);
    if (slot === undefined) this.#slots.set(at, new Set([id]));
    else slot.add(id);
    return at;
  }
}
