/**
 * The store's part of the replicated state machine. It applies batches of commands, fires timers on
 * cluster time and answers queries. Each command of a batch has its own outcome and revision.
 */
import { QuorateError } from '../../base/errors.ts';
import { latin1 } from '../../base/latin1.ts';
import type { AuthIdentity } from '../../mvcc/auth-store.ts';
import type { TxnOperation } from '../../mvcc/request.ts';
import { type ByteString, fromText } from '../byte-string.ts';
import { onSessionEnd } from '../queue/work.ts';
import { rejectRecordKey } from '../record-keys.ts';
import type { Records } from '../records/records.ts';
import type { AnyRule } from '../view.ts';
import { type FastLocks, promoteAfterMs } from './fast-locks.ts';
import type { KeyRange } from './lock-access.ts';
import { type KeyState, MachineView, spaceLevels } from './machine-view.ts';
import { migrate } from './migration.ts';
import {
  commandsShape,
  decodeMessage,
  encodeResponse,
  type WireCall,
  type WireError,
  type WireResult,
} from './protocol.ts';
import { receiptOf, receiptRetentionMs, saveReceipt } from './receipts.ts';
import { ruleFor, rulesByName, timerHandlers } from './rule-table.ts';

/** In the order of their numbers in the log. `activate` finalizes only a store that was never used. */
export const storeActions = ['commands', 'tick', 'activate', 'finalize'] as const;

/** Of commands and records together. Each log entry has it, and so does the state. */
export const nativeVersion = 1;

/** @throws QuorateError `version-mismatch`, which must stop the member: it would misread the data */
export function checkNativeVersion(version = 0): void {
  if (version === nativeVersion) return;
  throw new QuorateError(
    'version-mismatch',
    `the store's data has native format ${version}, and this build reads only ${nativeVersion}: open it with the build that wrote it, and copy the data to a new store`,
  );
}

/** A log entry of the store, stamped by the leader. */
export interface StoreCommand {
  readonly type: 'store';
  readonly action: (typeof storeActions)[number];
  readonly nowMs: number;
  /** The leader's free space, as one of `spaceLevels`. */
  readonly space: number;
  /** A `commands` message; otherwise empty. */
  readonly batch: Uint8Array;
}

export interface AppliedBatch {
  readonly calls: readonly WireCall[];
  readonly results: readonly WireResult[];
}

/** Exists once the store is finalized. */
interface Format {
  readonly version: number;
  nowMs: number;
  /** Counts record changes, so that replicas can compare more than their keys. */
  changes: number;
  /** The migration's cursor. */
  migrating?: ByteString | undefined;
}

const formatKey = '#format';
const timersAtOnce = 1_000;
const responseBytesMax = 2 ** 20;
const noBlobs: readonly Uint8Array[] = [];
const ownPrefix = new TextEncoder().encode('quorate/');

export class StoreMachine {
  readonly records: Records;
  readonly locks: FastLocks;
  /** Called after each entry that may have changed time or state. */
  onApplied: (notified: ReadonlySet<string>) => void = () => {};
  /** Called for an unexpected exception, which fails one command instead of stopping every member. */
  onBug: (error: unknown) => void = () => {};
  readonly #state: KeyState;
  readonly #view: MachineView;
  /** The latest call of a batch, so that its repetitions are not validated again. */
  #checked: { readonly call: WireCall; readonly rule: AnyRule } | undefined;

  constructor(state: KeyState, records: Records) {
    this.#state = state;
    this.records = records;
    this.#view = new MachineView(state, records);
    this.locks = this.#view.locks;
  }

  /** Undefined until the store is finalized. */
  get format(): Readonly<Format> | undefined {
    return this.records.get<Format>(formatKey);
  }

  get nextTimerMs(): number | undefined {
    const timerMs = this.#view.timers.nextMs;
    const promotionMs = this.locks.nextPromotionMs;
    return promotionMs === undefined ? timerMs : Math.min(promotionMs, timerMs ?? promotionMs);
  }

  /** Whether no store client ever wrote here: each left a key or, until compaction, a tombstone. */
  get isUnused(): boolean {
    const { model } = this.#state;
    return model.compactRevision <= 1 && !model.hasTraceOf(ownPrefix);
  }

  /**
   * @returns undefined if there is no batch, or if it is too old to be applied
   * @throws QuorateError if the whole batch is rejected
   */
  apply(command: StoreCommand, identity: AuthIdentity | undefined): AppliedBatch | undefined {
    const { action, nowMs } = command;
    const { model, rules } = this.#state;
    model.refuseIfCorrupt();
    if (action === 'commands') rules.checkUser(identity);
    if (action === 'finalize') rules.checkAdmin(identity);
    if (this.format === undefined) {
      if (action === 'commands') throw notFinalized();
      if (action === 'tick' || (action === 'activate' && !this.isUnused)) return undefined;
      this.records.set<Format>(formatKey, {
        version: nativeVersion,
        nowMs,
        changes: 0,
        migrating: '',
      });
    }
    return this.#change(nowMs, command.space, (format) => {
      if (format.migrating !== undefined) {
        format.migrating = migrate(this.#view, format.migrating);
        this.#view.commit();
      }
      this.#fireTimers();
      return action === 'commands' ? this.#applyBatch(command.batch, identity) : undefined;
    });
  }

  /** Call it when the state was loaded. @throws QuorateError `version-mismatch` */
  checkVersion(): void {
    if (this.format !== undefined) checkNativeVersion(this.format.version);
  }

  /** Drops everything cached, because a snapshot replaces the state. */
  reset(): void {
    this.records.reset();
    this.#view.cache.clear();
    this.locks.index.clear();
  }

  leaseEnded(id: bigint): void {
    if (this.format === undefined) return;
    const lease = id.toString(16);
    this.#change(0, spaceLevels.free, () => {
      for (const holder of this.locks.all())
        if (holder.lease === lease) this.locks.release(holder.key, holder.token);
      this.#guarded(() => onSessionEnd(this.#view, lease));
    });
  }

  /** Gives the fast-path holders in these ranges their keys, for a command that knows only keys. */
  promoteLocks(ranges: readonly KeyRange[]): void {
    const holders = this.locks.within(ranges);
    if (holders.length === 0) return;
    this.#change(0, spaceLevels.free, () => {
      this.#view.promote(holders);
      this.#view.commit();
    });
  }

  /** Rejects writes through etcd's API to keys that are records now. @throws QuorateError `reserved-key` */
  checkWrite(operation: TxnOperation): void {
    if (operation.type === 'txn') {
      for (const inner of operation.success) this.checkWrite(inner);
      for (const inner of operation.failure) this.checkWrite(inner);
    } else if (
      operation.type !== 'range' &&
      operation.key[0] === ownPrefix[0] &&
      this.format !== undefined
    ) {
      rejectRecordKey(latin1(operation.key));
    }
  }

  /** Builds the response to an applied batch. */
  respond(applied: AppliedBatch | undefined, nowMs: number): Uint8Array {
    if (applied === undefined) return encodeResponse({ nowMs });
    const view = this.#view;
    view.nowMs = nowMs;
    const blobs: Uint8Array[] = [];
    const results = applied.results.map((result, at): WireResult => {
      const [name, args] = applied.calls[at]!;
      const rule = rulesByName.get(name);
      if (rule?.respond === undefined || 'code' in result) return result;
      view.attached = [];
      const value = rule.respond(view, args, result[0]);
      blobs.push(...view.attached);
      return [value, result[1], view.attached.length];
    });
    return encodeResponse({ nowMs, results }, blobs);
  }

  /** Runs queries until the response is full. Encode the results at once: they share live state. */
  query(
    calls: readonly WireCall[],
    identity: AuthIdentity | undefined,
    nowMs: number,
  ): { readonly results: readonly WireResult[]; readonly blobs: readonly Uint8Array[] } {
    this.#state.model.refuseIfDamaged();
    this.#state.rules.checkUser(identity);
    this.#requireReady();
    this.records.trim();
    const view = this.#view;
    view.identity = identity;
    view.nowMs = nowMs;
    const results: WireResult[] = [];
    const blobs: Uint8Array[] = [];
    let bytes = 0;
    for (const call of calls) {
      view.attached = [];
      try {
        const value = ruleFor(call, true).run(view, call[1], noBlobs);
        results.push([value, view.revision, view.attached.length]);
        for (const blob of view.attached) {
          blobs.push(blob);
          bytes += blob.length;
        }
        // Results and steps are part of the header. The hot `get` returns only two numbers there.
        if (call[0] !== 'get') bytes += JSON.stringify(value).length;
      } catch (error) {
        results.push(this.#wireError(error));
      }
      if (bytes > responseBytesMax) break;
    }
    return { results, blobs };
  }

  #change<Result>(nowMs: number, space: number, change: (format: Format) => Result): Result {
    const view = this.#view;
    const format = this.records.edit<Format>(formatKey);
    const changesBefore = this.records.changes;
    format.nowMs = Math.max(format.nowMs, nowMs);
    view.nowMs = format.nowMs;
    view.liveLease = undefined;
    view.space = Math.max(space, this.#state.model.isFull ? spaceLevels.full : spaceLevels.free);
    try {
      return change(format);
    } finally {
      format.changes += this.records.changes - changesBefore;
      // Freed space counts only once it reaches the store.
      if (view.isFull) this.records.save();
      this.records.trim();
      const { notified } = view;
      if (notified.size > 0) view.notified = new Set();
      this.onApplied(notified);
    }
  }

  #fireTimers(): void {
    const view = this.#view;
    for (let left = timersAtOnce; left > 0; left--) {
      const timer = view.timers.takeDue(view.nowMs);
      if (timer === undefined) break;
      this.#guarded(() => timerHandlers[timer.kind](view, timer.subject));
    }
    if ((this.locks.nextPromotionMs ?? Number.POSITIVE_INFINITY) <= view.nowMs)
      view.promote(
        this.locks.all().filter(({ sinceMs }) => sinceMs + promoteAfterMs <= view.nowMs),
      );
    view.commit();
  }

  #applyBatch(batch: Uint8Array, identity: AuthIdentity | undefined): AppliedBatch | undefined {
    this.#requireReady();
    const view = this.#view;
    const { header, blobs } = decodeMessage(batch, commandsShape);
    const { client, sequence, sinceMs, calls } = header;
    const user = fromText(identity?.user ?? '');
    const receipt = receiptOf(view, client);
    if (receipt !== undefined && sequence <= receipt.sequence) {
      // A response reads current state, so only the same user with the same request may repeat it.
      const isRetry =
        sequence === receipt.sequence &&
        receipt.user === user &&
        receipt.results.length === calls.length;
      return isRetry ? { calls, results: receipt.results } : undefined;
    }
    if (view.nowMs - sinceMs > receiptRetentionMs) return undefined;
    view.identity = identity;
    let blob = 0;
    const results: WireResult[] = [];
    for (const call of calls) {
      const own = call[2] === 0 ? noBlobs : blobs.slice(blob, blob + call[2]);
      blob += call[2];
      results.push(this.#applyCall(call, own));
    }
    this.#checked = undefined;
    saveReceipt(view, client, { sequence, user, atMs: view.nowMs, results });
    return { calls, results };
  }

  #applyCall(call: WireCall, blobs: readonly Uint8Array[]): WireResult {
    const view = this.#view;
    let value: unknown;
    try {
      if (this.#checked?.call !== call) this.#checked = { call, rule: ruleFor(call, false) };
      value = this.#checked.rule.run(view, call[1], blobs);
    } catch (error) {
      view.rollback();
      return this.#wireError(error);
    }
    view.commit();
    return [value, view.revision, 0];
  }

  #requireReady(): void {
    const { format } = this;
    if (format === undefined) throw notFinalized();
    if (format.migrating === undefined) return;
    throw new QuorateError(
      'too-many-requests',
      'the store is converting its data after finalize: retry shortly',
    );
  }

  #guarded(change: () => void): void {
    try {
      change();
    } catch (error) {
      this.onBug(error);
    }
  }

  #wireError(error: unknown): WireError {
    if (error instanceof QuorateError) {
      return { code: error.code, message: error.message, details: error.details };
    }
    this.onBug(error);
    return {
      code: 'peer-failed',
      message: "a store operation failed unexpectedly: see the member's log",
    };
  }
}

function notFinalized(): QuorateError {
  const text =
    'the store is not finalized: restart this process if the cluster was restored or recreated';
  return new QuorateError('native-store-required', text);
}
