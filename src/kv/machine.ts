/**
 * The replicated machine of the key-value service: the revisioned model, access control in front of it,
 * and the members' URLs, all in one store. The service listens to what is applied.
 */
import { QuorateError } from '../base/errors.ts';
import type {
  CommandContext,
  Kept,
  Machine,
  MachineFacts,
  MachineRestore,
  Outcome,
} from '../engine/group/machine.ts';
import { Access } from '../mvcc/auth-access.ts';
import { type AuthIdentity, AuthStore } from '../mvcc/auth-store.ts';
import type { KvCommand } from '../mvcc/command.ts';
import { rangeRequest, txnRequest } from '../mvcc/make-request.ts';
import { isDeletion, Model, type ModelOptions } from '../mvcc/model.ts';
import type { KeyEvents, RangeRequest, TxnOperation, TxnRequest } from '../mvcc/request.ts';
import type { Done } from '../ports/callbacks.ts';
import type { StoreSnapshot } from '../ports/store.ts';
import { toBytes } from '../primitives/byte-string.ts';
import { type KeyRange, lockRangesOf } from '../primitives/native/lock-access.ts';
import type { KeyState } from '../primitives/native/machine-view.ts';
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
  type TokenCommand,
} from './command.ts';

/** A command that took effect. */
export interface AppliedCommand {
  readonly command: Command;
  /** A member proposed it on its own behalf. */
  readonly byMember: boolean;
  readonly index: number;
  /** The revision afterwards. */
  readonly revision: number;
  /** The changes of keys, all of that revision. */
  readonly events: KeyEvents;
  /** What is answered. */
  readonly value: unknown;
}

export interface KvMachineOptions extends ModelOptions {
  /** Whether the store outlives the process. */
  readonly kept?: boolean;
  /** The size of the record cache; not part of the replicated state. */
  readonly records?: RecordLimits;
}

/** A store entry makes several revisions. Listeners get each one with this in place of the entry. */
const partOfBatch: StoreCommand = {
  type: 'store',
  action: 'commands',
  nowMs: 0,
  space: 0,
  batch: new Uint8Array(0),
};

export class KvMachine implements Machine {
  readonly model: Model;
  readonly rules: AuthStore;
  readonly cluster: ClusterTable;
  /** The native commands of `quorate/store`. */
  readonly store: StoreMachine;
  readonly kept?: Kept;
  readonly #store: LayeredStore;
  #appliedIndex = 0;
  /** The command that is being worked ahead on. */
  #prepared: { readonly index: number; readonly decoded: IdentifiedCommand } | undefined;
  #isWhole = true;
  /** How often somebody wanted the store up to date, and up to which of these times it is. */
  #wanted = 0;
  #written = 0;
  readonly #applied = new Set<(applied: AppliedCommand) => void>();
  readonly #replaced = new Set<() => void>();

  constructor(store: LayeredStore, options: KvMachineOptions = {}) {
    this.#store = store;
    this.model = new Model(store, options);
    this.rules = new AuthStore(store);
    this.cluster = new ClusterTable(store);
    this.store = new StoreMachine(this.#keyState(), new Records(store, options.records));
    this.store.checkVersion();
    this.#appliedIndex = store.mark()?.position.index ?? 0;
    if (options.kept !== true) return;
    this.kept = {
      mark: () => store.mark(),
      flush: (mark, done) => {
        this.store.records.save();
        this.model.save();
        const wanted = this.#wanted;
        store.flush(mark, (error) => {
          if (error === null) this.#written = wanted;
          done(error);
        });
      },
      clear: (done) => {
        store.clear(done);
        this.#appliedIndex = 0;
        this.#reload();
      },
      pressure: () => (this.#wantsRoom ? 'much' : store.pressure()),
    };
  }

  #keyState(): KeyState {
    return {
      model: this.model,
      rules: this.rules,
      access: (identity) => this.access(identity),
      keysChanged: (events) => this.#emit(partOfBatch, events, undefined),
      leaseGranted: (id, ttlSeconds) =>
        this.#emit({ type: 'lease-grant', id, ttlSeconds }, [], undefined),
    };
  }

  #emit(command: Command, events: KeyEvents, value: unknown, byMember = false): void {
    const applied = {
      byMember,
      command,
      index: this.#appliedIndex,
      revision: this.model.revision,
      events,
      value,
    };
    for (const listener of this.#applied) listener(applied);
  }

  /** The current state with all records written back. The caller must close it. */
  recordSnapshot(): StoreSnapshot {
    this.store.records.save();
    return this.#store.snapshot();
  }

  /** Room that was made counts only once it is made in the store too. */
  get #wantsRoom(): boolean {
    const lacksRoom = this.model.alarms.some(({ alarm }) => alarm === 'no-space');
    const isWanted = this.#written < this.#wanted || (lacksRoom && this.#store.layerBytes > 0);
    return isWanted && this.#store.pressure() === 'little';
  }

  /**
   * Has the store take in, with the next turns of the group, what only waits in memory.
   * @returns whether that is done
   */
  writeSoon(): () => boolean {
    if (this.kept === undefined) return () => true;
    const wanted = ++this.#wanted;
    return () => this.#written >= wanted;
  }

  /** Gives back to the disk what the store's files hold for nothing. */
  shrink(done: Done): void {
    this.#store.shrink(done);
  }

  /** The last command that was applied, refused ones too. */
  get appliedIndex(): number {
    return this.#appliedIndex;
  }

  /** Calls `listener` after each command that took effect; returns how to stop that. */
  onApplied(listener: (applied: AppliedCommand) => void): () => void {
    this.#applied.add(listener);
    return () => this.#applied.delete(listener);
  }

  /** Calls `listener` when the whole state was replaced by a snapshot's. */
  onReplaced(listener: () => void): () => void {
    this.#replaced.add(listener);
    return () => this.#replaced.delete(listener);
  }

  /** What a caller may do. */
  access(identity: AuthIdentity | undefined): Access {
    return new Access(this.rules, identity, (lease) => this.leaseKeys(lease));
  }

  /** The keys attached to a lease, with those of its fast-path locks. */
  leaseKeys(id: bigint): Uint8Array[] {
    const lease = id.toString(16);
    const holders = this.store.locks.all().filter((holder) => holder.lease === lease);
    return this.model.leaseKeys(id).concat(holders.map(({ key }) => toBytes(key)));
  }

  /** The command to apply before a read that reaches fast-path locks, so that it finds their keys. */
  promotionFor(request: RangeRequest | TxnRequest): TxnRequest | undefined {
    const holders = this.store.locks.within(lockRangesOf(request));
    if (holders.length === 0) return undefined;
    const keys = holders.map(({ key }) => key).sort();
    const end = toBytes(`${keys.at(-1)}\0`);
    return txnRequest([], [rangeRequest(toBytes(keys[0]!), { end, countOnly: true })]);
  }

  /** Refuses what a caller may not do with keys. */
  checkOperation(identity: AuthIdentity | undefined, operation: TxnOperation): void {
    if (this.rules.enabled) this.access(identity).operation(operation);
  }

  workAhead(bytes: Uint8Array, { index }: Pick<CommandContext, 'index'>): boolean {
    // A state that is only in memory would be left with a layer for each.
    if (this.kept === undefined || !mayTakeLong(bytes)) return false;
    try {
      if (this.#prepared?.index !== index) this.#prepared = { index, decoded: this.#decode(bytes) };
      const { command } = this.#prepared.decoded;
      if (!isDeletion(command)) return false;
      // The preparation needs the keys. `apply` would promote the same holders at the same revision.
      this.store.promoteLocks(lockRangesIn(command));
      return this.model.prepare(command);
    } catch (error) {
      // It is refused when it is applied.
      if (error instanceof QuorateError) return false;
      throw error;
    }
  }

  /** A command that this caller may not give is not worked ahead on. */
  #decode(bytes: Uint8Array): IdentifiedCommand {
    const decoded = decodeCommand(bytes);
    const { identity, command } = decoded;
    if (isDeletion(command)) this.#check(identity, command);
    return decoded;
  }

  apply(bytes: Uint8Array, { index }: CommandContext): Outcome {
    this.#appliedIndex = index;
    const outcome = this.#outcomeOf(bytes, index);
    this.#store.checkHealth();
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
      if (command.type === 'lease-revoke') this.store.leaseEnded(command.id);
      // Deletions that are still cached may be enough to end the alarm.
      else if (command.type === 'alarm') this.store.records.save();
      return { ok: true, value };
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code === 'version-mismatch') throw error;
      if (this.#store.uncommitted) this.#store.rollback();
      return { ok: false, error };
    }
  }

  facts(): MachineFacts {
    return { kind: 'kv', version: 1, parts: [] };
  }

  snapshot(): Iterator<Uint8Array, void> {
    this.store.records.save();
    this.model.save();
    return streamState(this.#store);
  }

  /** Whether the state is one that was: not while a snapshot is taken into the store in its place. */
  get isWhole(): boolean {
    return this.#isWhole;
  }

  restore(): MachineRestore {
    const restore = new StateRestore(this.#store);
    this.store.reset();
    this.#isWhole = false;
    return {
      chunk: (bytes) => restore.chunk(bytes),
      drain: (done) => restore.drain(done),
      finish: () => {
        restore.finish();
        this.#isWhole = true;
        this.#reload();
      },
    };
  }

  /** The store holds another state. */
  #reload(): void {
    this.store.reset();
    this.store.checkVersion();
    this.model.reload();
    this.rules.load();
    this.cluster.load();
    for (const listener of this.#replaced) listener();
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
        return quiet(this.store.apply(command, identity));
      case 'auth':
        this.rules.checkAdmin(identity);
        this.rules.apply(command.command);
        break;
      case 'cluster': {
        const value = this.cluster.apply(command.command);
        this.#store.commit();
        return quiet(value);
      }
      default:
        this.#check(identity, command);
        return this.#applyToModel(command);
    }
    this.#store.commit();
    return quiet(undefined);
  }

  #applyToModel(command: KvCommand): { value: unknown; events: KeyEvents } {
    const ranges = lockRangesIn(command);
    if (ranges.length > 0) this.store.promoteLocks(ranges);
    const { outcome, events } = this.model.apply(command);
    if (ranges.length > 0 || command.type === 'lease-revoke')
      this.store.locks.index.observe(events);
    return { value: outcome, events };
  }

  /** Members propose on their own behalf only what is not asked of anybody: see `identity`. */
  #check(identity: AuthIdentity | undefined, command: KvCommand): void {
    if (command.type === 'put' || command.type === 'delete-range' || command.type === 'txn')
      this.store.checkWrite(command);
    if (!this.rules.enabled) return;
    if (identity?.user === memberIdentity.user) return;
    const access = this.access(identity);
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
    if (known === undefined || !same(known.passwordHash, passwordHash)) {
      throw new QuorateError(
        'authentication-failed',
        'the password was changed during authentication',
      );
    }
    return index;
  }
}

/**
 * Who members are to the machine when they act on their own: expire leases, note their time, raise
 * alarms. No user has this name, since a name is never empty.
 */
export const memberIdentity: AuthIdentity = { user: '', revision: 0 };

function lockRangesIn(command: KvCommand): readonly KeyRange[] {
  const { type } = command;
  return type === 'put' || type === 'delete-range' || type === 'txn' ? lockRangesOf(command) : [];
}

function quiet(value: unknown): { value: unknown; events: KeyEvents } {
  return { value, events: [] };
}

function same(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, i) => byte === b[i]);
}
