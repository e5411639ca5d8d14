/**
 * The calls for leases. Granting and revoking go through the log. Keeping a lease alive does not:
 * the leader records it in its own clock, after a quorum has confirmed that it still leads. It also
 * asks for that confirmation before it lets leases expire; otherwise a leader that was replaced
 * without noticing would end leases that are still alive.
 */

import { ByteReader, ByteWriter } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import type { KvOutcome } from '../mvcc/command.ts';
import { leaseBytes, leaseId } from '../mvcc/layout.ts';
import type { KeySelection } from '../mvcc/leases.ts';
import { leaseTtlSecondsMax } from '../mvcc/model.ts';
import { onBeat } from '../ports/beats.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Logger } from '../ports/logger.ts';
import type { Random } from '../ports/random.ts';
import { sleep } from '../ports/sleep.ts';
import type { Caller, CallOptions, KvLeases, LeaseGranted, LeaseStatus } from './api.ts';
import { LeaseClock } from './lease-clock.ts';
import type { Logins } from './logins.ts';
import type { KvMachine } from './machine.ts';
import { leaderRequestKinds, type Proposer } from './proposer.ts';

const POLL_EVERY_MS = 500;
/** The maximum number of leases that expire per poll; the rest wait for the next. */
const EXPIRED_PER_POLL = 500;
/** Leases with a TTL of five minutes or more are checkpointed every five minutes, in batches. */
const NOTED_FROM_SECONDS = 300;
const NOTE_EVERY_MS = 300_000;
const NOTED_AT_ONCE = 1000;

export interface LeaseServiceInit {
  readonly proposer: Proposer;
  readonly machine: KvMachine;
  readonly logins: Logins;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

export class LeaseService implements KvLeases {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #logins: Logins;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #times = new LeaseClock();
  /** Leases that may have a checkpoint in the log with less than their full TTL. */
  readonly #noted = new Set<bigint>();
  /** The term in which this member, as leader, tracks lease expiry; 0 if it does not. */
  #term = 0;
  #looking = false;
  #notedMs = 0;
  #cancelPoll: Cancel = () => {};
  readonly #stop: (() => void)[] = [];
  readonly figures = { granted: 0, revoked: 0, expired: 0 };

  constructor({ proposer, machine, logins, clock, random, logger }: LeaseServiceInit) {
    this.#proposer = proposer;
    this.#machine = machine;
    this.#logins = logins;
    this.#clock = clock;
    this.#random = random;
    this.#logger = logger;
    for (const kind of [leaderRequestKinds.keepAlive, leaderRequestKinds.timeToLive]) {
      proposer.onLeaderCall(kind, (payload) => this.#handleLeaderCall(payload));
    }
    this.#stop.push(
      machine.onApplied(({ command }) => {
        if (command.type === 'lease-grant') this.#granted(command.id);
        else if (command.type === 'lease-revoke') this.#revoked(command.id);
      }),
      proposer.group.onLeadership(({ isLeader, term }) => void this.#lead(isLeader ? term : 0)),
    );
    this.#schedulePoll();
  }

  close(): void {
    this.#term = 0;
    this.#cancelPoll();
    for (const stop of this.#stop.splice(0)) stop();
  }

  /** The number of leases. It scans them all, so call it rarely. */
  get count(): number {
    let count = 0;
    for (const _ of this.#machine.model.leases()) count++;
    return count;
  }

  /** The minimum TTL, which lets a lease survive a leader election. */
  get #ttlSecondsMin(): number {
    return Math.ceil((1.5 * this.#proposer.electionTimeoutMs) / 1000);
  }

  async leaseGrant(
    request: { readonly id: bigint; readonly ttlSeconds: number },
    options: CallOptions = {},
  ): Promise<LeaseGranted> {
    if (request.ttlSeconds > leaseTtlSecondsMax) {
      throw new QuorateError('lease-ttl-too-large', `${request.ttlSeconds} s`);
    }
    const ttlSeconds = Math.max(request.ttlSeconds, this.#ttlSecondsMin);
    const id = request.id === 0n ? this.#newId() : request.id;
    await this.#logins.propose({ type: 'lease-grant', id, ttlSeconds }, options);
    return { id, ttlSeconds };
  }

  async leaseRevoke(id: bigint, options: CallOptions = {}): Promise<{ revision: number }> {
    // Check access to a queue worker's lease before proposing: older members do not check it on
    // apply.
    const machine = this.#machine;
    const { signal, timeoutMs } = options;
    const caller = this.#callerFor(id, options);
    if (machine.isComplete && machine.store.sessionKeys(id, caller?.user).length > 0)
      machine.access(caller).lease(id);
    return this.#revoke(id, { caller, signal, timeoutMs });
  }

  async leaseKeepAlive(id: bigint, options: CallOptions = {}): Promise<LeaseGranted> {
    this.#logins.checkUser(options.caller);
    this.#machine.access(this.#callerFor(id, options)).lease(id);
    const ttlSeconds = await this.#callLeader(leaderRequestKinds.keepAlive, id, options);
    return { id, ttlSeconds: Math.max(ttlSeconds, 0) };
  }

  async leaseTimeToLive(
    { id, keys }: { readonly id: bigint; readonly keys: boolean },
    options: CallOptions = {},
  ): Promise<LeaseStatus> {
    this.#logins.checkUser(options.caller);
    const ttlSeconds = await this.#callLeader(leaderRequestKinds.timeToLive, id, options);
    const absent = { id, ttlSeconds: -1, grantedTtlSeconds: 0, keys: [] };
    if (ttlSeconds < 0) return absent;
    if (keys) await this.#proposer.readIndex(options);
    const lease = this.#machine.model.lease(id);
    if (lease === undefined) return absent;
    const held = keys ? this.leaseKeys(id, options) : [];
    return { id, ttlSeconds, grantedTtlSeconds: lease.ttlSeconds, keys: held };
  }

  leaseKeys(id: bigint, options: CallOptions, selection?: KeySelection): readonly Uint8Array[] {
    this.#machine.access(this.#callerFor(id, options)).leaseKeys(id);
    return this.#machine.leaseKeys(id, selection);
  }

  async leases(options: CallOptions = {}): Promise<readonly bigint[]> {
    await this.#proposer.readIndex(options);
    this.#logins.checkUser(options.caller);
    const ids = Array.from(this.#machine.model.leases(), ({ id }) => id);
    for (const id of ids) this.#machine.access(this.#callerFor(id, options)).leaseKeys(id);
    return ids;
  }

  /** As in etcd, an older login serves for root, and for a lease without keys. */
  #callerFor(id: bigint, { caller }: CallOptions): Caller | undefined {
    const machine = this.#machine;
    const renewed = this.#logins.renewed(caller);
    if (renewed === caller || machine.rules.isRoot(renewed!.user)) return renewed;
    return machine.isComplete && machine.leaseKeys(id, { keysMax: 1 }).length === 0
      ? renewed
      : caller;
  }

  #newId(): bigint {
    for (;;) {
      const id = (BigInt(this.#random.uint32() >>> 1) << 32n) | BigInt(this.#random.uint32());
      if (id !== 0n && this.#machine.model.lease(id) === undefined) return id;
    }
  }

  /** Revokes a lease. One with many keys takes several entries, so that it blocks no other work. */
  async #revoke(
    id: bigint,
    options: CallOptions & { readonly requiredTerm?: number; readonly asMember?: boolean },
  ): Promise<{ revision: number }> {
    for (;;) {
      const command = { type: 'lease-revoke', id } as const;
      const outcome = await this.#proposer.propose<KvOutcome>(command, options);
      if (outcome.type !== 'lease-revoke' || !outcome.remaining) return outcome;
    }
  }

  /**
   * Gets the TTL in seconds from the leader; −1 for an unknown lease. Retries on leader changes.
   */
  async #callLeader(kind: number, id: bigint, options: CallOptions): Promise<number> {
    const payload = new ByteWriter(16).byte(kind).raw(leaseBytes(id)).finish();
    const untilMs = this.#clock.monotonicMs() + this.#proposer.requestTimeoutMs;
    for (;;) {
      try {
        const answer =
          this.#term !== 0 && this.#proposer.leadership.isLeader
            ? await this.#handleLeaderCall(payload)
            : await this.#proposer.callLeader(payload, options);
        return new ByteReader(answer).number() - 1;
      } catch (error) {
        if (!(error instanceof QuorateError) || !againCodes.has(error.code)) throw error;
        if (options.signal?.aborted === true) {
          throw new QuorateError('request-canceled', 'the request was aborted by the caller');
        }
        if (this.#clock.monotonicMs() >= untilMs) throw error;
        await this.#pause();
      }
    }
  }

  /** Runs on the leader. Encodes the seconds plus 1, so that 0 means an unknown lease. */
  async #handleLeaderCall(payload: Uint8Array): Promise<Uint8Array> {
    const reader = new ByteReader(payload);
    const kind = reader.byte();
    const id = leaseId(reader.raw(8));
    const term = this.#term;
    if (term === 0)
      throw new QuorateError('no-leader', 'this member could not confirm that it is the leader');
    await this.#confirm(term);
    const nowMs = this.#clock.monotonicMs();
    const seconds =
      kind === leaderRequestKinds.keepAlive
        ? this.#renew(id, nowMs)
        : this.#times.secondsLeft(id, nowMs, Math.floor);
    return new ByteWriter(8).number((seconds ?? -1) + 1).finish();
  }

  #renew(id: bigint, nowMs: number): number | undefined {
    const seconds = this.#times.renew(id, nowMs);
    if (seconds !== undefined && this.#noted.delete(id)) {
      // Overwrite the stale checkpoint, or the next leader would expire the lease early.
      this.#note([{ id, remainingSeconds: seconds }], this.#term, () => this.#noted.add(id));
    }
    return seconds;
  }

  /** Confirms with a quorum that this member is still the leader in `term`. */
  async #confirm(term: number): Promise<void> {
    await this.#proposer.readIndex({ timeoutMs: this.#proposer.electionTimeoutMs });
    if (this.#term === term) return;
    throw new QuorateError('leader-changed', 'this member lost leadership during the request');
  }

  /** Starts tracking lease expiry as the leader of `term`, or stops if `term` is 0. */
  async #lead(term: number): Promise<void> {
    this.#term = 0;
    this.#noted.clear();
    if (term === 0) return this.#times.clear(this.#clock.monotonicMs());
    while (this.#leads(term)) {
      try {
        // Wait until all leases granted by earlier leaders have been applied here.
        await this.#proposer.readIndex({ timeoutMs: 10 * this.#proposer.electionTimeoutMs });
        break;
      } catch (error) {
        this.#logger.debug({ err: error }, 'leadership could not be confirmed yet');
        await this.#pause();
      }
    }
    if (!this.#leads(term) || this.#term === term) return;
    const nowMs = this.#clock.monotonicMs();
    this.#times.clear(nowMs);
    for (const { id, ttlSeconds, remainingSeconds, revoking } of this.#machine.model.leases()) {
      const seconds = remainingSeconds > 0 ? remainingSeconds : ttlSeconds;
      if (seconds < ttlSeconds) this.#noted.add(id);
      const totalMs = seconds * 1000 + this.#proposer.electionTimeoutMs;
      this.#times.set(id, ttlSeconds, nowMs + (revoking ? 0 : totalMs));
    }
    this.#notedMs = nowMs;
    this.#term = term;
  }

  #leads(term: number): boolean {
    if (this.#proposer.closed) return false;
    const { leadership } = this.#proposer;
    return leadership.isLeader && leadership.term === term;
  }

  #granted(id: bigint): void {
    this.figures.granted++;
    if (this.#term === 0) return;
    const lease = this.#machine.model.lease(id);
    if (lease === undefined) return;
    const { ttlSeconds } = lease;
    this.#times.set(id, ttlSeconds, this.#clock.monotonicMs() + ttlSeconds * 1000);
  }

  #revoked(id: bigint): void {
    this.#noted.delete(id);
    // The lease still has keys. Mark it expired so that revocation continues, if necessary on the
    // next leader.
    if (this.#machine.model.lease(id) !== undefined) {
      return this.#times.set(id, 0, this.#clock.monotonicMs());
    }
    this.figures.revoked++;
    this.#times.remove(id);
  }

  #schedulePoll(): void {
    this.#cancelPoll = onBeat(this.#clock, POLL_EVERY_MS, () => {
      void this.#poll();
      this.#schedulePoll();
    });
  }

  /** Revokes expired leases, and checkpoints the remaining time of long ones. */
  async #poll(): Promise<void> {
    const term = this.#term;
    if (term === 0 || this.#looking) return;
    this.#looking = true;
    try {
      await this.#expire(term);
      const nowMs = this.#clock.monotonicMs();
      if (nowMs - this.#notedMs >= NOTE_EVERY_MS && this.#term === term) {
        this.#notedMs = nowMs;
        this.#noteLongTerms(nowMs, term);
      }
    } catch (error) {
      this.#logger.debug({ err: error }, 'expired leases could not be revoked yet');
    } finally {
      this.#looking = false;
    }
  }

  async #expire(term: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const ended = this.#times.expired(nowMs, EXPIRED_PER_POLL);
    if (ended.length === 0) return;
    await this.#confirm(term);
    // Skip leases that were renewed during the confirmation.
    const dead = ended.filter((id) => this.#times.secondsLeft(id, nowMs) === 0);
    const revoked = dead.map((id) => this.#revoke(id, { requiredTerm: term, asMember: true }));
    for (const outcome of await Promise.allSettled(revoked)) {
      if (outcome.status === 'fulfilled') this.figures.expired++;
      else this.#logger.debug({ err: outcome.reason as unknown }, 'could not revoke a lease');
    }
  }

  #noteLongTerms(nowMs: number, term: number): void {
    let leases: { id: bigint; remainingSeconds: number }[] = [];
    for (const { id, seconds } of this.#times.longTerms(nowMs, NOTED_FROM_SECONDS)) {
      this.#noted.add(id);
      leases.push({ id, remainingSeconds: seconds });
      if (leases.length < NOTED_AT_ONCE) continue;
      this.#note(leases, term);
      leases = [];
    }
    if (leases.length > 0) this.#note(leases, term);
  }

  #note(
    leases: readonly { id: bigint; remainingSeconds: number }[],
    requiredTerm: number,
    failed?: () => void,
  ): void {
    const options = { requiredTerm, asMember: true };
    const noted = this.#proposer.propose({ type: 'lease-checkpoint', leases }, options);
    noted.catch((error: unknown) => {
      this.#logger.debug({ err: error }, 'could not checkpoint the remaining lease TTLs');
      failed?.();
    });
  }

  #pause(): Promise<void> {
    return sleep(this.#clock, this.#proposer.electionTimeoutMs / 20);
  }
}

/** Errors after which a retry may succeed, with the same leader or a new one. */
const againCodes: ReadonlySet<string> = new Set([
  'no-leader',
  'leader-changed',
  'unknown-group',
  'request-timed-out-connection-lost',
]);
