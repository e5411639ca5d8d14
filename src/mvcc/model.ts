/**
 * The MVCC key-value model of etcd's v3 API: versioned keys, one revision per transaction,
 * historical reads until compaction, leases and watch history. It is deterministic, runs on a
 * layered store and uses no clock or network.
 *
 * - {@link Model.apply} takes the same commands in the same order on every replica. A rejected
 *   command throws a QuorateError and changes nothing.
 * - Reads are synchronous. Long ones use {@link Model.snapshot}.
 * - Slow operations are incremental: {@link Model.compactionStep}, {@link Model.hashKv},
 *   {@link Model.history} and revoking a lease with many keys.
 *
 * Changes stay in the store's memory layer until the engine flushes it; see {@link Model.save}. The
 * revision is 1 before the first write.
 */

import { prefixEnd } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import type { StoreSize, StoreSnapshot } from '../ports/store.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import { checkRequest, consumesSpace, transactionOperationsMax } from './check-request.ts';
import type { KvCommand, KvOutcome } from './command.ts';
import { Compaction } from './compaction.ts';
import { type DirectChange, findKey, writeChanges } from './direct-changes.ts';
import { KeyHashing } from './hash-kv.ts';
import { type HistoryPart, type HistoryRequest, readHistory } from './history.ts';
import { entryOf } from './key-change.ts';
import { type KeyHistoryPart, type KeyHistoryRequest, readKeyHistory } from './key-history.ts';
import { scanIndex } from './key-index.ts';
import { defaultPageLimits, type PageLimits } from './key-pages.ts';
import { type FoundKey, KeyWriter } from './key-writer.ts';
import type { KeySelection, Lease } from './leases.ts';
import { LongRange, longCount, longRangeKeysMin } from './long-range.ts';
import { LongTransaction, longRanges } from './long-transaction.ts';
import { LongWrite } from './long-write.ts';
import type { Alarm } from './metadata.ts';
import { type PresentParts, partsOf } from './model-parts.ts';
import { ModelSnapshot } from './model-snapshot.ts';
import {
  chosenSteps,
  type Deletion,
  deletion,
  finished,
  liveEntries,
  put,
  transact,
} from './operations.ts';
import { checkRevision, type Readable, readRange } from './range.ts';
import { type IndexEntry, isLive } from './record.ts';
import { checkRepeatedReads } from './repeated-reads.ts';
import type {
  CompactRequest,
  KeyEvents,
  KeyValue,
  LeaseGrantRequest,
  PutRequest,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from './request.ts';
import { readShortRange } from './short-range.ts';
import { valueAt } from './states.ts';

/** The maximum lease TTL, as in etcd: about 285 years. */
export const leaseTtlSecondsMax = 9_000_000_000;

/** What a command did. */
export interface Applied {
  readonly outcome: KvOutcome;
  /** The changes of keys, all of one revision, in the order in which they were made. */
  readonly events: KeyEvents;
}

/** How a model is set up; the same on every replica. */
export interface ModelOptions {
  readonly transactionOperationsMax?: number;
  /** Limits of the cache for large ranges, which is not replicated state. */
  readonly pages?: PageLimits;
}

export class Model {
  readonly #storage: LayeredStore;
  readonly #operationsMax: number;
  readonly #pageLimits: PageLimits;
  #parts: PresentParts;
  #compaction: Compaction;
  /** The command that {@link Model.prepare} is staging. */
  #ahead: LongWrite | undefined;
  /**
   * This replica's member id. If set, reads continue when a CORRUPT alarm names another member;
   * otherwise any such alarm blocks all reads.
   */
  memberId: (() => bigint) | undefined;

  /** @param storage an open store. The model owns all keys but those starting with 0x40 or 0xe0. */
  constructor(storage: LayeredStore, options: ModelOptions = {}) {
    this.#storage = storage;
    this.#operationsMax = options.transactionOperationsMax ?? transactionOperationsMax;
    this.#pageLimits = options.pages ?? defaultPageLimits;
    this.#parts = partsOf(storage, this.#pageLimits);
    this.#compaction = new Compaction(() => this.#parts);
  }

  /** Discards in-memory state after the store's contents were replaced. */
  reload(): void {
    this.#ahead = undefined;
    this.#parts = partsOf(this.#storage, this.#pageLimits);
    this.#compaction = new Compaction(() => this.#parts);
  }

  /** The latest revision. */
  get revision(): number {
    return this.#parts.metadata.revision;
  }

  /** The revision below which nothing can be read; −1 if nothing was compacted. */
  get compactRevision(): number {
    return this.#parts.metadata.compactRevision;
  }

  /** The number of live keys. */
  get keyCount(): number {
    return this.#parts.counts.total;
  }

  /** A running checksum of all writes, equal on replicas that applied the same commands. */
  get hash(): number {
    return this.#parts.metadata.hash;
  }

  /** In the order in which they were raised. */
  get alarms(): readonly Alarm[] {
    return this.#parts.metadata.alarms;
  }

  /**
   * Reads a range at the current or an earlier revision.
   * @throws QuorateError as {@link checkRequest}, `compacted`, `future-revision`, `corrupt-cluster`
   */
  range(request: RangeRequest): RangeResponse {
    checkRequest(request);
    this.rejectIfCorrupt();
    return readRange(this.#readable(), request);
  }

  /** Like {@link Model.range}; see {@link readShortRange}. */
  shortRange(request: RangeRequest, count?: number): RangeResponse | undefined {
    checkRequest(request);
    this.rejectIfCorrupt();
    return readShortRange(this.#readable(), request, count);
  }

  /**
   * An incremental {@link Model.range}, for a range too large to read at once; otherwise undefined.
   * The caller must close it.
   * @throws QuorateError as {@link Model.range}
   */
  longRange(
    request: RangeRequest,
    keysMin = longRangeKeysMin,
    pastCount?: number,
  ): LongRange | undefined {
    const count = longCount(this.#parts.counts, request, keysMin);
    if (count === undefined) return undefined;
    checkRequest(request);
    this.rejectIfCorrupt();
    const present = this.revision;
    const revision = request.revision <= 0 ? present : request.revision;
    checkRevision(this.#readable(), revision);
    const snapshot = this.#snapshot();
    const known = revision === present ? count : pastCount;
    const state = { snapshot, present, revision, count: known, presentCount: count };
    return new LongRange(request, state, () => snapshot.close());
  }

  /** A transaction that only reads, see `onlyReads`. @throws as {@link Model.apply} */
  read(request: TxnRequest): TxnResponse {
    checkRequest(request, this.#operationsMax);
    this.rejectIfCorrupt();
    return finished(transact(this.#parts, new KeyWriter(this.#parts), request));
  }

  /** An incremental {@link Model.read}, like {@link Model.longRange}, if its ranges are large. */
  longRead(request: TxnRequest, keysMin = longRangeKeysMin): LongTransaction | undefined {
    if (this.#parts.counts.total * this.#operationsMax < keysMin) return undefined;
    checkRequest(request, this.#operationsMax);
    this.rejectIfCorrupt();
    const ranges = longRanges(this.#parts, request, keysMin);
    if (ranges === undefined) return undefined;
    const read = (range: RangeRequest): RangeResponse => readRange(this.#readable(), range);
    return new LongTransaction({
      ...ranges,
      read,
      snapshot: this.#snapshot(),
      revision: this.revision,
    });
  }

  /**
   * Stages one step of a command that changes many keys, without any visible change. Returns
   * whether there is more to do; once there is not, applying it is fast. The next command applied
   * must be this same object.
   */
  prepare(command: KvCommand, keysMin?: number): boolean {
    if (!isDeletion(command)) return false;
    if (this.#ahead?.command !== command) {
      this.#ahead = LongWrite.begin(this.#parts, command, keysMin);
    }
    return this.#ahead?.step() ?? false;
  }

  /**
   * Applies a command.
   *
   * @throws QuorateError as {@link checkRequest}; `lease-not-found`, `lease-exists`,
   *   `lease-ttl-too-large`, `key-not-found`, `compacted`, `future-revision`, `no-space`,
   *   `corrupt-cluster`. Nothing has changed then.
   */
  apply(command: KvCommand): Applied {
    try {
      const applied = this.#ahead === undefined ? this.#apply(command) : this.#applyAhead(command);
      this.#storage.commit();
      return applied;
    } catch (error) {
      this.#storage.rollback();
      throw error;
    }
  }

  /** Rejects a transaction that would cost far more than the data it reads. @throws QuorateError `too-many-operations` */
  checkCost(command: KvCommand): void {
    if (command.type !== 'txn') return;
    checkRepeatedReads(this.#readable(), command, () => chosenSteps(this.#parts, command));
  }

  /** The index entry of a key that exists. */
  entry(key: Uint8Array): IndexEntry | undefined {
    const entry = entryOf(this.#parts, key, this.#parts.heads?.nameOf(key));
    return entry?.deleted === false ? entry : undefined;
  }

  /** A key that exists, in the form in which {@link Model.change} deletes it without another lookup. */
  find(key: Uint8Array): FoundKey | undefined {
    return findKey(this.#parts, key);
  }

  /** The current state of one key. */
  get(key: Uint8Array): KeyValue | undefined {
    return valueAt(this.#storage, key, this.revision);
  }

  /** The first existing keys of a range. */
  keys(from: Uint8Array, to: Uint8Array, limit: number): Uint8Array[] {
    return liveEntries(this.#parts, from, to, limit).map(({ key }) => key);
  }

  /** The number of existing keys in a range. It reads only the keys near its ends. */
  countKeys(from: Uint8Array, to: Uint8Array): number {
    return this.#parts.counts.count(from, to);
  }

  /** The existing keys of a range; undefined if it has more than `limit`, counting deleted ones. */
  keysOfShortRange(from: Uint8Array, to: Uint8Array, limit: number): Uint8Array[] | undefined {
    const keys: Uint8Array[] = [];
    let left = limit;
    for (const pair of scanIndex(this.#storage, { from, to })) {
      if (left-- === 0) return undefined;
      if (isLive(pair.entry)) keys.push(pair.key);
    }
    return keys;
  }

  /** Whether a key with this prefix exists, or was deleted and not yet removed by compaction. */
  hasTraceOf(prefix: Uint8Array): boolean {
    for (const _ of scanIndex(this.#storage, { from: prefix, to: prefixEnd(prefix) })) return true;
    return false;
  }

  /** Writes at one revision, without etcd's limits or alarms: `quorate/store` enforces its own. */
  change(changes: readonly DirectChange[]): KeyEvents {
    const events = writeChanges(this.#parts, changes);
    this.#storage.commit();
    return events;
  }

  /** Advances to a new revision without changing any key, and returns it. */
  skipRevision(): number {
    return ++this.#parts.metadata.revision;
  }

  /** Grants a lease even under a NOSPACE alarm. @throws QuorateError `lease-exists` */
  grantLease(id: bigint, ttlSeconds: number): void {
    this.#parts.leases.grant(id, ttlSeconds);
    this.#storage.commit();
  }

  /** Whether a NOSPACE alarm is active. */
  get isFull(): boolean {
    return this.alarms.some(({ alarm }) => alarm === 'no-space');
  }

  /**
   * Reads past events, for watches.
   * @throws QuorateError `compacted`
   */
  history(request: HistoryRequest): HistoryPart {
    return readHistory(this.#parts, request);
  }

  /** Reads a key's history since the last compaction. */
  keyHistory(request: KeyHistoryRequest): KeyHistoryPart {
    this.rejectIfCorrupt();
    return readKeyHistory(this.#storage, this.compactRevision, request);
  }

  /** The lease, unless it does not exist or is being revoked. */
  lease(id: bigint): Lease | undefined {
    const lease = this.#parts.leases.find(id);
    return lease?.revoking === false ? lease : undefined;
  }

  /** All leases, including those being revoked. No command may be applied during iteration. */
  leases(): IterableIterator<Lease> {
    return this.#parts.leases.all();
  }

  /** The keys attached to a lease. */
  leaseKeys(id: bigint, selection?: KeySelection): Uint8Array[] {
    return this.#parts.leases.keys(id, selection);
  }

  get compactedThrough(): number {
    return this.#parts.metadata.compactedThrough;
  }

  /** Whether anything that was compacted has yet to be removed. */
  get compacting(): boolean {
    return this.#compaction.pending;
  }

  /** Removes some compacted data. Returns whether there is more to do. */
  compactionStep(recordsMax: number): boolean {
    // Pause while a write is being staged, which depends on the state not changing.
    return this.#ahead === undefined ? this.#compaction.step(recordsMax) : this.compacting;
  }

  /**
   * Starts hashing the keys up to a revision; 0 means the current one.
   *
   * @throws QuorateError `compacted`, `future-revision`
   */
  hashKv(revision: number): KeyHashing {
    const { compactRevision } = this;
    const hashRevision = revision === 0 ? this.revision : revision;
    checkRevision(this.#readable(), hashRevision);
    return new KeyHashing(this.#snapshot(), { compactRevision, hashRevision });
  }

  /** Takes a snapshot of the current state. The caller must close it. */
  snapshot(): ModelSnapshot {
    return new ModelSnapshot(this.#snapshot(), this.#parts.metadata);
  }

  /** Must be called right before the store is flushed or snapshotted. See `KeyCounts.save`. */
  save(savesLiveKeys = false): void {
    const { metadata, counts, index } = this.#parts;
    metadata.layers = index.layers;
    metadata.save();
    counts.save(savesLiveKeys);
    this.#storage.commit();
  }

  /** The bytes on disk and the bytes in use. The memory layer counts as in use. */
  size(): StoreSize {
    const { fileBytes, usedBytes } = this.#storage.size();
    return { fileBytes, usedBytes: usedBytes + this.#storage.layerBytes };
  }

  #apply(command: KvCommand): Applied {
    switch (command.type) {
      case 'put':
      case 'delete-range':
      case 'txn':
      case 'lease-revoke':
        return this.#write(command);
      case 'compact':
        return quiet(this.#compact(command));
      case 'lease-grant':
        return quiet(this.#grant(command));
      case 'lease-checkpoint':
        for (const { id, remainingSeconds } of command.leases) {
          this.#parts.leases.checkpoint(id, remainingSeconds);
        }
        return quiet({ type: 'lease-checkpoint', revision: this.revision });
      case 'alarm':
        return quiet({
          type: 'alarm',
          revision: this.revision,
          alarms: this.#parts.metadata.changeAlarm(command.action, command),
        });
    }
  }

  #applyAhead(command: KvCommand): Applied {
    const ahead = this.#ahead!;
    this.#ahead = undefined;
    if (ahead.command !== command || !ahead.isDone) return this.#apply(command);
    this.#checkWrite(ahead.command);
    const { parts, applied } = ahead.takeEffect(this.#pageLimits);
    this.#parts = parts;
    return applied;
  }

  #checkWrite(command: PutRequest | Deletion): void {
    if (command.type !== 'lease-revoke') checkRequest(command, this.#operationsMax);
    this.refuseIfCorrupt();
    if (consumesSpace(command)) this.#refuseIfFull();
  }

  #write(command: PutRequest | Deletion): Applied {
    this.#checkWrite(command);
    const writer = new KeyWriter(this.#parts);
    const outcome =
      command.type === 'put'
        ? put(this.#parts, writer, command)
        : finished(deletion(this.#parts, writer, command));
    writer.finish();
    return { outcome, events: writer.events };
  }

  #compact({ revision }: CompactRequest): KvOutcome {
    this.refuseIfCorrupt();
    const { metadata } = this.#parts;
    if (revision <= metadata.compactRevision) {
      throw new QuorateError('compacted', `revision ${revision} has already been compacted`);
    }
    if (revision > metadata.revision) {
      throw new QuorateError('future-revision', `revision ${revision} is a future revision`);
    }
    metadata.compactRevision = revision;
    return { type: 'compact', revision: metadata.revision };
  }

  #grant({ id, ttlSeconds }: LeaseGrantRequest): KvOutcome {
    this.refuseIfCorrupt();
    this.#refuseIfFull();
    if (ttlSeconds > leaseTtlSecondsMax) {
      throw new QuorateError('lease-ttl-too-large', `a lease TTL of ${ttlSeconds} s is too long`);
    }
    this.#parts.leases.grant(id, ttlSeconds);
    return { type: 'lease-grant', revision: this.revision, id, ttlSeconds };
  }

  /** The corruption check for reads. It may differ by replica, as reads are not replicated. */
  rejectIfCorrupt(): void {
    const own = this.memberId?.();
    const isOwn = (memberId: bigint): boolean => own === undefined || own === memberId;
    if (this.alarms.some(({ alarm, memberId }) => alarm === 'corrupt' && isOwn(memberId)))
      throw corrupt();
  }

  refuseIfCorrupt(): void {
    if (this.alarms.some(({ alarm }) => alarm === 'corrupt')) throw corrupt();
  }

  #refuseIfFull(): void {
    if (this.isFull)
      throw new QuorateError('no-space', 'a member is out of storage space (NOSPACE alarm)');
  }

  #readable(): Readable {
    const { metadata, counts, pages } = this.#parts;
    const { revision, compactRevision } = metadata;
    return { view: this.#storage, revision, compactRevision, counts, pages };
  }

  #snapshot(): StoreSnapshot {
    this.#storage.commit();
    return this.#storage.snapshot();
  }
}

function corrupt(): QuorateError {
  return new QuorateError('corrupt-cluster', "the members' data is inconsistent (CORRUPT alarm)");
}

function quiet(outcome: KvOutcome): Applied {
  return { outcome, events: [] };
}

/** Whether a command may delete many keys. */
export function isDeletion(command: { readonly type: string }): command is Deletion {
  const { type } = command;
  return type === 'delete-range' || type === 'txn' || type === 'lease-revoke';
}
