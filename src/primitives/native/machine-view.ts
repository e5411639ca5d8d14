/** The transactional view over the state machine's keys and records. One instance serves all calls. */

import { hasBehaviour, type RuleBehaviour } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Features, noFeatures } from '../../base/features.ts';
import { latin1 } from '../../base/latin1.ts';
import type { Access } from '../../mvcc/auth-access.ts';
import type { AuthIdentity, AuthRules } from '../../mvcc/auth-rules.ts';
import type { DirectChange } from '../../mvcc/direct-changes.ts';
import type { Model } from '../../mvcc/model.ts';
import type { KeyEvents, KeyValue } from '../../mvcc/request.ts';
import { type ByteString, endOf, toBytes } from '../byte-string.ts';
import type { Downtime } from '../downtime.ts';
import { setExpiry } from '../key-expiry.ts';
import { permitsOf } from '../lock.ts';
import { lockPrefix } from '../record-keys.ts';
import type { Records } from '../records/records.ts';
import { Timers } from '../records/timers.ts';
import type { Drop, Lifetime, NativeView } from '../view.ts';
import { EntryBudget, keyChangeBytes, rangeScanBytes } from './entry-budget.ts';
import { ExpiredKeys } from './expired-keys.ts';
import { FastLocks, type Holder } from './fast-locks.ts';
import { KeyCache } from './key-cache.ts';

/**
 * `full` rejects new data, `tight` also the output of jobs, and `exhausted` also data written by work that is
 * finishing. The numbers are in the log.
 */
export const spaceLevels = { free: 0, full: 1, exhausted: 2, tight: 3 } as const;

/** The key-value state that the store's commands extend. */
export interface KeyState {
  readonly model: Model;
  readonly rules: AuthRules;
  access(identity: AuthIdentity | undefined, features: Features): Access;
  /** Reports the events of the latest revision. */
  keysChanged(events: KeyEvents): void;
  leaseGranted(id: bigint, ttlSeconds: number): void;
}

export const existingLeasesMax = 1_024;

/** Without the lock index, the contenders of a larger semaphore find their turn by watching it. */
const scannedKeysMax = 256;

export class MachineView implements NativeView {
  readonly native = true;
  readonly records: Records;
  readonly timers: Timers;
  readonly keyTimers: Timers;
  readonly expired: ExpiredKeys;
  readonly locks: FastLocks;
  readonly budget: EntryBudget;
  readonly cache = new KeyCache();
  nowMs = 0;
  identity: AuthIdentity | undefined;
  features: Features = noFeatures;
  space: number = spaceLevels.free;
  /** The binary values that the current call has added to the response. */
  attached: Uint8Array[] = [];
  notified = new Set<string>();
  /** False while no query waits on this member, as on a follower. It must decide nothing but `notified`. */
  hasPolls = true;
  reportDrop: (drop: Drop) => void = () => {};
  /** The leases already authorized in this log entry. */
  readonly authorizedLeases = new Set<string>();
  /** Leases that are known to exist. It saves a storage read in each entry that uses a session. */
  readonly existingLeases = new Set<string>();
  /**
   * The scans made for the current response, by prefix, so that a lock's contenders share one scan.
   */
  readonly scans = new Map<ByteString, number>();
  readonly #state: KeyState;
  #changes: DirectChange[] = [];
  /** The keys of `#changes`; undefined if one of them is a range. */
  #written: ByteString[] | undefined = [];
  /**
   * Fast-path lock holders that get a key at the commit; undefined if the changes touch no lock.
   */
  #promoted: Set<Holder> | undefined;

  constructor(state: KeyState, records: Records) {
    this.#state = state;
    this.records = records;
    this.timers = new Timers(records);
    this.keyTimers = new Timers(records, '#key-timers');
    this.expired = new ExpiredKeys(this, state.model);
    this.budget = new EntryBudget(records);
    this.locks = new FastLocks(state.model, records);
  }

  get revision(): number {
    return this.#state.model.revision;
  }

  get isFull(): boolean {
    return this.space !== spaceLevels.free;
  }

  get checksAccess(): boolean {
    return this.#state.rules.enabled;
  }

  /** Without access control, every caller counts as root. */
  get isRoot(): boolean {
    return !this.checksAccess || this.#state.rules.isRoot(this.user);
  }

  get isOverBudget(): boolean {
    return this.budget.isSpent && this.has('work-budget');
  }

  get user(): string {
    return this.identity?.user ?? '';
  }

  charge(bytes: number): void {
    this.budget.charge(bytes);
  }

  has(behaviour: RuleBehaviour): boolean {
    return hasBehaviour(this.features, behaviour);
  }

  authorize(access: 'read' | 'write', key: ByteString, end: ByteString = ''): void {
    const { rules } = this.#state;
    if (!rules.enabled) return;
    rules.checkRange(this.identity, access, { key: toBytes(key), rangeEnd: toBytes(end) });
  }

  hasLease(lease: string): boolean {
    return this.#state.model.lease(leaseId(lease)) !== undefined;
  }

  requireLease(lease: string): void {
    if (!this.existingLeases.has(lease)) {
      if (this.#state.model.lease(leaseId(lease)) === undefined)
        throw new QuorateError('lease-not-found', `session lease ${lease} expired or was revoked`);
      if (this.existingLeases.size >= existingLeasesMax) this.existingLeases.clear();
      this.existingLeases.add(lease);
    }
    if (!this.#state.rules.enabled || this.authorizedLeases.has(lease)) return;
    this.charge(rangeScanBytes);
    this.#state.access(this.identity, this.features).lease(leaseId(lease));
    this.authorizedLeases.add(lease);
  }

  requireSpace(completion: boolean | 'output' = false): void {
    if (this.space <= (completion ? spaceLevels.full : spaceLevels.free)) return;
    if (this.space === spaceLevels.tight && completion === true) return;
    const text = 'the store is full: delete keys, drain queues, free disk space or raise the quota';
    throw new QuorateError('no-space', text);
  }

  get(key: ByteString): KeyValue | undefined {
    return this.cache.get(this.#state.model, key);
  }

  exists(key: ByteString): boolean {
    return !this.matches(key, 'create', 0);
  }

  matches(key: ByteString, target: 'create' | 'mod', revision: number): boolean {
    const holder = this.locks.holderOf(key);
    if (holder?.key === key) return holder.token === revision;
    const entry = this.#state.model.entry(toBytes(key));
    return ((target === 'create' ? entry?.createRevision : entry?.latest.main) ?? 0) === revision;
  }

  keys(from: ByteString, to: ByteString, limit: number): ByteString[] {
    return this.#state.model.keys(toBytes(from), toBytes(to), limit).map((key) => latin1(key));
  }

  lastChange(key: ByteString, before: number): number | undefined {
    const request = { key: toBytes(key), before, changesMax: 1 };
    return this.#state.model.keyHistory(request).changes[0]?.kv.modRevision;
  }

  admitsAll(prefix: ByteString, permits: number): boolean {
    const { index } = this.locks;
    const count = index.keyCount(prefix);
    if (count !== undefined)
      return count <= 1 || (count <= permits && count === index.countStating(prefix, permits));
    if (!this.scans.has(prefix) && this.budget.isSpent) return false;
    return this.scans.getOrInsertComputed(prefix, () => this.#scanLock(prefix, permits)) <= permits;
  }

  hasFreePermit(prefix: ByteString, permits: number): boolean {
    const holder = this.locks.holderOf(prefix);
    if (holder !== undefined) return Math.min(permits, permitsOf(holder.key)) > 1;
    // The index only saves the scan: the result and the charge are the same without it.
    const { index } = this.locks;
    const count = index.keyCount(prefix);
    if (count !== undefined) {
      this.charge(Math.min(count, permits) * keyChangeBytes);
      return count < permits && count === index.countAbove(prefix, count);
    }
    const keys = this.keys(prefix, endOf(prefix), permits);
    this.charge(keys.length * keyChangeBytes);
    return keys.length < permits && keys.every((key) => permitsOf(key) > keys.length);
  }

  /** The number of a lock's keys, or Infinity unless it is known that they may all hold it. */
  #scanLock(prefix: ByteString, permits: number): number {
    const limit = Math.min(permits + 1, scannedKeysMax);
    const keys = this.keys(prefix, endOf(prefix), limit);
    for (const key of keys) this.charge(keyChangeBytes + key.length);
    const fits = keys.length < limit && keys.every((key) => permitsOf(key) >= keys.length);
    return fits ? keys.length : Number.POSITIVE_INFINITY;
  }

  put(key: ByteString, value: Uint8Array, lifetime?: Lifetime): void {
    const lease = lifetime?.lease === undefined ? 0n : leaseId(lifetime.lease);
    this.#changes.push({ key: toBytes(key), value, lease });
    this.#writing(key);
    const ttlMs = lifetime?.ttlMs ?? lifetime?.keepMs;
    if (ttlMs !== undefined) setExpiry(this, key, ttlMs);
  }

  delete(key: ByteString, end: ByteString = ''): void {
    this.#changes.push({ key: toBytes(key), value: undefined, rangeEnd: toBytes(end) });
    if (end === '') return this.#writing(key);
    this.#written = undefined;
    this.charge(rangeScanBytes);
    this.promote(this.locks.within([[key, end]]));
  }

  deleteIfAt(key: ByteString, revision: number): boolean {
    const found = this.#state.model.find(toBytes(key));
    if (found?.entry.latest.main !== revision) return false;
    this.#changes.push(found);
    this.#writing(key);
    return true;
  }

  record(key: ByteString): unknown {
    return this.records.get(key);
  }

  setRecord(key: ByteString, value: unknown): void {
    this.records.set(key, value);
  }

  attach(bytes: Uint8Array): number {
    return this.attached.push(bytes) - 1;
  }

  grantLease(lease: string, ttlSeconds: number): void {
    this.#state.model.grantLease(leaseId(lease), ttlSeconds);
    this.#state.leaseGranted(leaseId(lease), ttlSeconds);
  }

  get downtime(): Downtime | undefined {
    return this.records.get<Downtime>('#downtime');
  }

  noteDowntime(fromMs: number, toMs: number): void {
    if (toMs > fromMs) this.records.set<Downtime>('#downtime', [fromMs, toMs]);
  }

  lockFast(key: ByteString, value: ByteString, lease: string): boolean {
    if (!this.locks.acquire(key, value, lease, this.nowMs)) return false;
    this.cache.advance(this.revision, []);
    return true;
  }

  unlockFast(key: ByteString, token: number): boolean {
    return this.locks.release(key, token);
  }

  /**
   * Makes the next commit write keys for these fast-path lock holders, before its other changes.
   */
  promote(holders: readonly Holder[]): void {
    this.#promoted ??= new Set();
    for (const holder of holders) {
      this.#promoted.add(holder);
      this.#written?.push(holder.key);
    }
  }

  notify(channel: string): void {
    if (this.hasPolls) this.notified.add(channel);
  }

  /** Writes the buffered key changes at one revision. */
  commit(): void {
    const written = this.#written;
    const promoted = this.#promoted;
    let changes = this.#changes;
    if (changes.length === 0 && promoted === undefined) return;
    this.rollback();
    if (promoted !== undefined) changes = [...this.locks.promote([...promoted]), ...changes];
    const events = this.#state.model.change(changes);
    if (events.length === 0) return;
    this.charge(events.length * keyChangeBytes);
    if (written !== undefined) this.cache.advance(this.revision, written);
    if (promoted !== undefined) this.locks.index.observe(events);
    this.#state.keysChanged(events);
  }

  commitRemovals(): void {
    const { revision } = this;
    this.commit();
    if (this.revision !== revision) this.expired.removed();
  }

  rollback(): void {
    this.#changes = [];
    this.#written = [];
    this.#promoted = undefined;
  }

  #writing(key: ByteString): void {
    this.#written?.push(key);
    if (!key.startsWith(lockPrefix)) return;
    const holder = this.locks.holderOf(key);
    this.promote(holder === undefined ? [] : [holder]);
  }
}

function leaseId(lease: string): bigint {
  return BigInt(`0x${lease}`);
}
