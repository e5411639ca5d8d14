/**
 * The replicated machine of the key-value service: the revisioned model, access control in front of
 * it, and the members' URLs, all in one store. The service listens to what is applied.
 */

import { hasBehaviour } from '../base/behaviours.ts';
import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { allFeatures, type Features, noFeatures } from '../base/features.ts';
import { withAdditions, withoutAdditions } from '../base/prototypes.ts';
import type {
  CommandContext,
  Kept,
  Machine,
  MachineFacts,
  MachineRestore,
  Outcome,
} from '../engine/group/machine.ts';
import { Access } from '../mvcc/auth-access.ts';
import { type AuthIdentity, AuthRules } from '../mvcc/auth-rules.ts';
import type { KvCommand } from '../mvcc/command.ts';
import type { KeySelection } from '../mvcc/leases.ts';
import { rangeRequest, txnRequest } from '../mvcc/make-request.ts';
import { isDeletion, Model, type ModelOptions } from '../mvcc/model.ts';
import type { KeyEvents, RangeRequest, TxnOperation, TxnRequest } from '../mvcc/request.ts';
import type { Done } from '../ports/callbacks.ts';
import type { StoreSnapshot, StoreView } from '../ports/store.ts';
import { toBytes } from '../primitives/byte-string.ts';
import { type LockRange, lockRangesOf } from '../primitives/native/lock-access.ts';
import type { KeyState } from '../primitives/native/machine-view.ts';
import { isRejection } from '../primitives/native/rejections.ts';
import { type StoreCommand, StoreMachine } from '../primitives/native/store-machine.ts';
import { type RecordLimits, Records } from '../primitives/records/records.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import { StateRestore, streamState } from '../storage/state-stream.ts';
import { ClusterTable } from './cluster-table.ts';
import {
  type Command,
  decodeCommand,
  type IdentifiedCommand,
  mayTakeLong,
  onlyKeepsTime,
  type TokenCommand,
} from './command.ts';
import { FlushCount } from './flush-count.ts';

/** A command that took effect. */
export interface AppliedCommand {
  readonly command: Command;
  /** Whether a member proposed the command on its own behalf, not for a client. */
  readonly byMember: boolean;
  readonly index: number;
  /** The store's revision after the command. */
  readonly revision: number;
  /** The key changes, all at `revision`. */
  readonly events: KeyEvents;
  /** The command's result. */
  readonly value: unknown;
}

export interface KvMachineOptions extends ModelOptions {
  /** Whether the store outlives the process. */
  readonly kept?: boolean;
  /** The size of the record cache; not part of the replicated state. */
  readonly records?: RecordLimits;
}

/**
 * A placeholder command. One log entry of the store can create several revisions, and listeners get
 * each of them with this as its command.
 */
const partOfBatch: StoreCommand = {
  type: 'store',
  action: 'commands',
  nowMs: 0,
  space: 0,
  batch: new Uint8Array(0),
};

export class KvMachine implements Machine {
  readonly model: Model;
  readonly rules: AuthRules;
  readonly cluster: ClusterTable;
  /** The native commands of `quorate/store`. */
  readonly store: StoreMachine;
  readonly kept?: Kept;
  readonly #storage: LayeredStore;
  #appliedIndex = 0;
  /** The features that are active for the entry being applied. */
  #features: Features = noFeatures;
  /** The command that `workAhead` is preparing. */
  #prepared: { readonly index: number; readonly decoded: IdentifiedCommand } | undefined;
  #isComplete = true;
  #keyChanges = 0;
  readonly #flushes = new FlushCount();
  readonly #applied = new Set<(applied: AppliedCommand) => void>();
  readonly #replaced = new Set<() => void>();

  constructor(storage: LayeredStore, options: KvMachineOptions = {}) {
    this.#storage = storage;
    this.model = new Model(storage, options);
    this.rules = new AuthRules(storage);
    this.cluster = new ClusterTable(storage);
    this.store = new StoreMachine(this.#keyState(), new Records(storage, options.records));
    this.store.checkVersion();
    this.#appliedIndex = storage.mark()?.position.index ?? 0;
    if (options.kept !== true) return;
    this.kept = {
      mark: () => storage.mark(),
      prepare: (isHurried) => this.saveSome(isHurried),
      flush: (mark, done, mayPause) => {
        this.#save();
        const written = this.#flushes.start();
        const flushed: Done = (error) => {
          if (error === null) written();
          done(error);
        };
        storage.flush(mark, flushed, () => !this.#needsFlush() && mayPause?.() === true);
      },
      clear: (done) => {
        storage.clear(done);
        this.#appliedIndex = 0;
        this.#reload();
      },
      pressure: () => (this.#needsFlush() ? 'much' : storage.pressure()),
    };
  }

  #keyState(): KeyState {
    return {
      model: this.model,
      rules: this.rules,
      access: (identity, features) => this.access(identity, features),
      keysChanged: (events) => this.#emit(partOfBatch, events, undefined),
      leaseGranted: (id, ttlSeconds) =>
        this.#emit({ type: 'lease-grant', id, ttlSeconds }, [], undefined),
    };
  }

  #emit(command: Command, events: KeyEvents, value: unknown, byMember = false): void {
    this.#keyChanges += events.length;
    const applied = {
      byMember,
      command,
      index: this.#appliedIndex,
      revision: this.model.revision,
      events,
      value,
    };
    const notify = (): void => {
      for (const listener of this.#applied) listener(applied);
    };
    try {
      // After `withAdditions`, the next entry must check the prototypes again, which slows puts by 3%.
      if (command.type === 'store' || command.type === 'put' || command.type === 'txn') notify();
      else withAdditions(notify);
    } catch (cause) {
      // The command has taken effect, so this error must not look like the command's rejection.
      const text = `a listener failed while entry ${this.#appliedIndex} was applied: ${cause}`;
      throw new QuorateError('machine-failed', text, { cause });
    }
  }

  /**
   * Writes back a slice of the cached records, and returns whether any are left. Once none are, a
   * snapshot or flush in the same turn is fast.
   */
  saveSome(isHurried = true): boolean {
    return withoutAdditions(() => this.store.records.saveSome(isHurried));
  }

  /**
   * An estimate of the work done so far, in changed records. A changed key costs about four, and a
   * record that is written back about two.
   */
  get work(): number {
    const { changes, writes } = this.store.records;
    return changes + 2 * writes + 4 * this.#keyChanges;
  }

  /** The current state with all records written back. The caller must close it. */
  recordSnapshot(): StoreSnapshot {
    this.store.records.save();
    return this.#storage.snapshot();
  }

  /** The changing state, without the records that are not written back yet. */
  get view(): StoreView {
    return this.#storage;
  }

  /** The estimated size of the applied changes that are not on disk yet. */
  get unflushedBytes(): number {
    return this.#storage.layerBytes + this.store.records.dirtyBytes;
  }

  /** Whether to flush early. Freed space counts only once it has been flushed to the store. */
  #needsFlush(): boolean {
    const lacksSpace = this.model.alarms.some(({ alarm }) => alarm === 'no-space');
    const isWanted = this.#flushes.isOwed || (lacksSpace && this.#storage.layerBytes > 0);
    return isWanted && this.#storage.pressure() === 'little';
  }

  /** Like {@link KvMachine.watchWrite}, and requests a flush in the group's next turns. */
  writeSoon(): () => boolean {
    this.#flushes.request();
    return this.watchWrite();
  }

  /** Returns a function that reports whether the changes so far have been flushed. */
  watchWrite(): () => boolean {
    return this.kept === undefined ? () => true : this.#flushes.watch();
  }

  /** Returns unused space in the store's files to the file system. */
  shrink(done: Done): void {
    this.#storage.shrink(done);
  }

  /** The index of the last applied command, even if it was rejected. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /**
   * Calls `listener` after each command that took effect. Returns an unsubscribe function. For a put,
   * transaction or store command, the listener must call the host's code through `withAdditions`.
   */
  onApplied(listener: (applied: AppliedCommand) => void): () => void {
    this.#applied.add(listener);
    return () => this.#applied.delete(listener);
  }

  /** Calls `listener` after a snapshot has replaced the state. */
  onReplaced(listener: () => void): () => void {
    this.#replaced.add(listener);
    return () => this.#replaced.delete(listener);
  }

  /** The permission checks for a caller. Using a worker's lease also needs access to its queues. */
  access(identity: AuthIdentity | undefined, features = allFeatures): Access {
    return new Access(this.rules, identity, (lease) => {
      const keys = this.leaseKeys(lease);
      if (!hasBehaviour(features, 'worker-session-owners')) return keys;
      return keys.concat(this.store.sessionKeys(lease, identity?.user).map((key) => toBytes(key)));
    });
  }

  /** The keys attached to a lease, including those of its locks that have not been written yet. */
  leaseKeys(id: bigint, selection?: KeySelection): Uint8Array[] {
    const lease = id.toString(16);
    const holders = this.store.locks.all().filter((holder) => holder.lease === lease);
    return this.model.leaseKeys(id, selection).concat(holders.map(({ key }) => toBytes(key)));
  }

  /**
   * Fast-path locks are held without a key. Returns a no-op transaction that makes the machine
   * write the keys of those that a read covers. Undefined if there are none.
   */
  promotionFor(request: RangeRequest | TxnRequest): TxnRequest | undefined {
    const holders = this.store.locks.within(lockRangesOf(request));
    if (holders.length === 0) return undefined;
    const keys = holders.map(({ key }) => key).sort();
    const end = toBytes(`${keys.at(-1)}\0`);
    return txnRequest([], [rangeRequest(toBytes(keys[0]!), { end, countOnly: true })]);
  }

  /** Throws if the caller lacks permission for the operation's keys. */
  checkOperation(identity: AuthIdentity | undefined, operation: TxnOperation): void {
    if (this.rules.enabled) this.access(identity).operation(operation);
  }

  workAhead(bytes: Uint8Array, { index }: Pick<CommandContext, 'index'>): boolean {
    // Only a persistent store prepares commands: each leaves a write layer that only a flush
    // removes.
    if (this.kept === undefined || !mayTakeLong(bytes)) return false;
    return withoutAdditions(() => this.#prepare(bytes, index));
  }

  #prepare(bytes: Uint8Array, index: number): boolean {
    try {
      if (this.#prepared?.index !== index) this.#prepared = { index, decoded: this.#decode(bytes) };
      const { command } = this.#prepared.decoded;
      if (!isDeletion(command)) return false;
      return this.model.prepare(command);
    } catch (error) {
      // The command is invalid or denied, so leave it to `apply` to reject it.
      if (isRejection(error)) return false;
      throw error;
    }
  }

  /**
   * Checks access and cost by the strictest rules, so that `apply` never denies a prepared command.
   */
  #decode(bytes: Uint8Array): IdentifiedCommand {
    const decoded = decodeCommand(bytes);
    const { identity, command } = decoded;
    if (!isDeletion(command)) return decoded;
    this.#check(identity, command, allFeatures);
    // Write the keys of the fast-path locks in range now. `apply` would do so at the same revision.
    this.store.promoteLocks(lockRangesIn(command));
    this.model.checkCost(command);
    return decoded;
  }

  apply(bytes: Uint8Array, { index, features = noFeatures }: CommandContext): Outcome {
    this.#appliedIndex = index;
    this.#features = features;
    const outcome = withoutAdditions(() => this.#outcomeOf(bytes, index));
    this.#storage.checkHealth();
    return outcome;
  }

  #outcomeOf(bytes: Uint8Array, index: number): Outcome {
    try {
      const prepared = this.#prepared;
      this.#prepared = undefined;
      const { identity, command } =
        prepared?.index === index ? prepared.decoded : decodeCommand(bytes);
      const { value, events } = this.#take(identity, command, index);
      this.#emit(command, events, value, identity?.user === memberIdentity.user);
      if (command.type === 'lease-revoke') this.store.leaseEnded(command.id, this.#features);
      // Write back cached deletions: the space that they free may be enough to end the alarm.
      else if (command.type === 'alarm') this.store.records.saveSome();
      return { ok: true, value };
    } catch (error) {
      if (!isRejection(error)) throw error;
      if (this.#storage.uncommitted) this.#storage.rollback();
      return { ok: false, error };
    }
  }

  readonly onlyKeepsTime = onlyKeepsTime;

  /** A key's value leaves with its history. Records, such as jobs, have no history. */
  deletionMark(): string {
    return `${this.model.compactedThrough}/${this.store.format?.changes ?? 0}`;
  }

  facts(): MachineFacts {
    return { kind: 'kv', version: 1, parts: [] };
  }

  snapshot(): Iterator<Uint8Array, void> {
    return this.#stream(false);
  }

  borrowedSnapshot(): Iterator<Uint8Array, void> {
    return this.#stream(true);
  }

  #stream(mayReuse: boolean): Iterator<Uint8Array, void> {
    this.#save();
    const chunks = streamState(this.#storage, mayReuse);
    const iterator: IterableIterator<Uint8Array, void> = {
      next: () => withoutAdditions(() => chunks.next()),
      return: () => chunks.return!(),
      [Symbol.iterator]: () => iterator,
    };
    return iterator;
  }

  #save(): void {
    withoutAdditions(() => {
      this.store.records.save();
      this.model.save(hasBehaviour(this.#features, 'work-budget'));
    });
  }

  /** False while a snapshot is being installed, when the state is incomplete. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  restore(): MachineRestore {
    const restore = new StateRestore(this.#storage);
    this.store.reset();
    this.#isComplete = false;
    return {
      chunk: (bytes) => restore.chunk(bytes),
      borrowedChunk: (bytes) => restore.borrowedChunk(bytes),
      drain: (done) => restore.drain(done),
      finish: () => {
        restore.finish();
        this.#isComplete = true;
        this.#reload();
      },
    };
  }

  /** Reloads cached state after the store's contents have been replaced. */
  #reload(): void {
    withoutAdditions(() => {
      this.store.reset();
      this.store.checkVersion();
      this.model.reload();
      this.rules.load();
      this.cluster.load();
    });
    withAdditions(() => {
      for (const listener of this.#replaced) listener();
    });
  }

  hash(): number {
    return this.model.hash + 2 ** 32 * ((this.store.format?.changes ?? 0) % 2 ** 20);
  }

  #take(
    identity: AuthIdentity | undefined,
    command: Command,
    index: number,
  ): { readonly value: unknown; readonly events: KeyEvents } {
    switch (command.type) {
      case 'token':
        return quiet(this.#token(command, index));
      case 'store':
        return quiet(this.store.apply(command, identity, this.#features));
      case 'auth':
        this.rules.checkAdmin(identity);
        this.rules.apply(command.command);
        break;
      case 'cluster': {
        const value = this.cluster.apply(command.command);
        this.#storage.commit();
        return quiet(value);
      }
      default:
        this.#check(identity, command, this.#features);
        return this.#applyToModel(command);
    }
    this.#storage.commit();
    return quiet(undefined);
  }

  #applyToModel(command: KvCommand): { value: unknown; events: KeyEvents } {
    const ranges = lockRangesIn(command);
    if (ranges.length > 0) this.store.promoteLocks(ranges);
    if (hasBehaviour(this.#features, 'work-budget')) this.model.checkCost(command);
    const { outcome, events } = this.model.apply(command);
    if (ranges.length > 0 || command.type === 'lease-revoke')
      this.store.locks.index.observe(events);
    return { value: outcome, events };
  }

  /** Validates and authorizes a command. `memberIdentity` bypasses the permission checks. */
  #check(identity: AuthIdentity | undefined, command: KvCommand, features: Features): void {
    if (command.type === 'put' || command.type === 'delete-range' || command.type === 'txn')
      this.store.checkWrite(command);
    if (!this.rules.enabled) return;
    if (identity?.user === memberIdentity.user) return;
    const access = this.access(identity, features);
    switch (command.type) {
      case 'put':
      case 'delete-range':
      case 'txn':
        return access.operation(command);
      case 'compact':
        return access.compact();
      case 'lease-grant':
        return this.rules.checkUser(identity);
      case 'lease-revoke':
        return access.lease(command.id);
      case 'lease-checkpoint':
      case 'alarm':
        return this.rules.checkAdmin(identity);
    }
  }

  #token({ user, passwordHash }: TokenCommand, index: number): number {
    if (!this.rules.enabled)
      throw new QuorateError('auth-not-enabled', 'authentication is not enabled');
    const known = this.rules.user(user);
    // The password may have been changed since it was checked.
    if (known === undefined || !equalBytes(known.passwordHash, passwordHash)) {
      throw new QuorateError(
        'authentication-failed',
        'the password was changed during authentication',
      );
    }
    return index;
  }
}

/**
 * The identity of commands that members propose themselves: lease expiry, checkpoints and alarms.
 * It cannot collide with a user, since user names are never empty.
 */
export const memberIdentity: AuthIdentity = { user: '', revision: 0 };

function lockRangesIn(command: KvCommand): readonly LockRange[] {
  const { type } = command;
  return type === 'put' || type === 'delete-range' || type === 'txn' ? lockRangesOf(command) : [];
}

function quiet(value: unknown): { value: unknown; events: KeyEvents } {
  return { value, events: [] };
}
