/**
 * The leader's side of read leases. A write to a shared cache commits as usual, but its response waits
 * until every holder has applied it, or has lost its lease.
 *
 * - A lease counts only after a read index in its term that began after the grant (`holder.ts`). So a write
 *   waits only for earlier grants, and the leases of earlier terms began before this term's election.
 * - No lease is stored. The log only records their use, and from then on a new leader waits for one lease.
 * - Holders report for themselves. Raft's acknowledgements would not do: a takeover's stand-in sends them
 *   for a member that may still be serving.
 */
import { ByteReader, ByteWriter } from '../../../base/binary.ts';
import { QuorateError } from '../../../base/errors.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { WireCall } from '../../../primitives/native/protocol.ts';
import type { KvMachine } from '../../machine.ts';
import type { Proposer } from '../../proposer.ts';
import { cacheKeysWrittenBy, onCacheWrites } from './cache-writes.ts';

export const leaseMs = 200;
/** A holder that asks while it has delayed a write for this long gets no lease for `coolOffMs`. */
const patienceMs = 50;
export const coolOffMs = 2_000;

export interface GrantsInit {
  readonly machine: KvMachine;
  readonly proposer: Pick<Proposer, 'leadership'>;
  readonly clock: Clock;
  logUse(): Promise<void>;
}

interface Holder {
  untilMs: number;
  refusedUntilMs: number;
  appliedIndex: number;
}

interface HeldWrite {
  readonly index: number;
  readonly sinceMs: number;
  /** When each lease that it waits for ends. Undefined stands for those of earlier terms. */
  readonly ends: Map<Holder | undefined, number>;
  readonly outcome: PromiseWithResolvers<void>;
  cancel?: Cancel;
}

export class LeaseGrants {
  readonly #init: GrantsInit;
  readonly #holders = new Map<number, Holder>();
  readonly #held = new Set<HeldWrite>();
  #term = -1;
  #termSinceMs = 0;
  /** The latest write to a cache since the first grant. */
  #writeIndex = 0;
  #stopListening: Cancel | undefined;

  constructor(init: GrantsInit) {
    this.#init = init;
    this.noteTerm();
  }

  /** Call it when the leadership changes. */
  noteTerm(): void {
    const { isLeader, term } = this.#init.proposer.leadership;
    if (!isLeader || term === this.#term) return;
    this.#term = term;
    this.#termSinceMs = this.#init.clock.monotonicMs();
  }

  /** Handles a holder's report, which may ask for a lease. The response is the lease's term, or 0. */
  async answer(payload: Uint8Array): Promise<Uint8Array> {
    const reader = new ByteReader(payload.subarray(1));
    const [id, appliedIndex, asks] = [reader.number(), reader.number(), reader.number() === 1];
    const holder = this.#holders.get(id);
    if (holder !== undefined && appliedIndex > holder.appliedIndex) {
      holder.appliedIndex = appliedIndex;
      for (const write of this.#held)
        if (write.index <= appliedIndex && write.ends.delete(holder)) this.#schedule(write);
    }
    if (asks && !this.#init.machine.store.usesReadLeases) await this.#init.logUse();
    return new ByteWriter().number(asks ? this.#grant(id, appliedIndex) : 0).finish();
  }

  /** Call it once the calls are applied. Undefined if their response need not wait. */
  outlast(calls: readonly WireCall[]): Promise<void> | undefined {
    const { machine, clock } = this.#init;
    if (!machine.store.usesReadLeases) return undefined;
    this.noteTerm();
    const sinceMs = clock.monotonicMs();
    const index = this.#writeIndex;
    const ends: HeldWrite['ends'] = new Map();
    if (sinceMs < this.#termSinceMs + leaseMs) ends.set(undefined, this.#termSinceMs + leaseMs);
    for (const holder of this.#holders.values())
      if (sinceMs < holder.untilMs && holder.appliedIndex < index) ends.set(holder, holder.untilMs);
    if (ends.size === 0 || calls.every((call) => cacheKeysWrittenBy(call).length === 0))
      return undefined;
    const write = { index, sinceMs, ends, outcome: Promise.withResolvers<void>() };
    this.#held.add(write);
    this.#schedule(write);
    return write.outcome.promise;
  }

  close(): void {
    this.#stopListening?.();
    for (const { cancel, outcome } of this.#held) {
      cancel?.();
      const text = 'the member is shutting down';
      outcome.reject(new QuorateError('server-stopped', text, { maybeApplied: true }));
    }
    this.#held.clear();
  }

  #grant(id: number, appliedIndex: number): number {
    const { machine, proposer, clock } = this.#init;
    const { isLeader, term } = proposer.leadership;
    if (!isLeader || !machine.store.usesReadLeases) return 0;
    this.#stopListening ??= onCacheWrites(machine, (_, index) => (this.#writeIndex = index));
    const nowMs = clock.monotonicMs();
    for (const [other, { untilMs, refusedUntilMs }] of this.#holders)
      if (nowMs > Math.max(untilMs, refusedUntilMs)) this.#holders.delete(other);
    const holder = this.#holders.getOrInsert(id, { untilMs: 0, refusedUntilMs: 0, appliedIndex });
    for (const { sinceMs, ends } of this.#held)
      if (ends.has(holder) && nowMs - sinceMs > patienceMs)
        holder.refusedUntilMs = nowMs + coolOffMs;
    if (nowMs < holder.refusedUntilMs) return 0;
    holder.untilMs = nowMs + leaseMs;
    return term;
  }

  #schedule(write: HeldWrite): void {
    const { clock } = this.#init;
    const release = (): void => {
      this.#held.delete(write);
      write.outcome.resolve();
    };
    write.cancel?.();
    const leftMs = Math.max(...write.ends.values()) - clock.monotonicMs();
    if (leftMs <= 0) release();
    else write.cancel = clock.after(leftMs, release);
  }
}
