/**
 * The store's part of the replicated state machine. It applies batches of commands, fires timers on
 * cluster time and answers queries. Each command of a batch has its own outcome and revision.
 */

import { QuorateError } from '../../base/errors.ts';
import { allFeatures, type Features } from '../../base/features.ts';
import { latin1 } from '../../base/latin1.ts';
import { withAdditions, withoutAdditions } from '../../base/prototypes.ts';
import type { AuthIdentity } from '../../mvcc/auth-rules.ts';
import type { TxnOperation } from '../../mvcc/request.ts';
import type { ByteString } from '../byte-string.ts';
import { isMovingTimers, moveTimers } from '../key-expiry.ts';
import { armShelf, storeShelf } from '../output/shelves.ts';
import { sessionKeys } from '../queue/claims.ts';
import { loggedQuota, setQuota } from '../queue/kept-ids.ts';
import { onSessionEnd } from '../queue/work.ts';
import { formatKey, rejectRecordKey } from '../record-keys.ts';
import type { Records } from '../records/records.ts';
import type { Timers } from '../records/timers.ts';
import type { Drop } from '../view.ts';
import { type AppliedBatch, BatchRunner } from './batch-runner.ts';
import { sizeOf } from './entry-budget.ts';
import type { ExpiredKeys } from './expired-keys.ts';
import { type FastLocks, promoteAfterMs } from './fast-locks.ts';
import type { LockRange } from './lock-access.ts';
import { type KeyState, MachineView, spaceLevels } from './machine-view.ts';
import { migrate } from './migration.ts';
import { encodeResponse, isWireError, type WireCall, type WireResult } from './protocol.ts';
import { isRejection, isRuleBug, unexpectedFailure, wireError } from './rejections.ts';
import { needsResponder, ruleFor, rulesByName, timerHandlers } from './rule-table.ts';

/**
 * The kinds of log entries, in the order of their numbers in the log. `finalize` switches the store
 * to native commands, and `activate` does so only if it was never used. `resume` is a tick after
 * the whole cluster was stopped. `expire` removes the expired keys that a read waits for.
 * `read-leases` precedes the first grant of one.
 */
export const storeActions = [
  'commands',
  'tick',
  'activate',
  'finalize',
  'resume',
  'expire',
  'quota',
  'read-leases',
] as const;

/** The format version of commands and records. Each log entry and the state carry it. */
export const nativeVersion = 1;

/** @throws QuorateError `version-mismatch`, which must stop the member: it would misread the data */
export function checkNativeVersion(version = 0): void {
  if (version === nativeVersion) return;
  throw new QuorateError(
    'version-mismatch',
    `the store's data has native format ${version}, and this build reads only ${nativeVersion}: open it with the build that wrote it, and copy the data to a new store`,
  );
}

/** A log entry of the store, with the leader's time. */
export interface StoreCommand {
  readonly type: 'store';
  readonly action: (typeof storeActions)[number];
  readonly nowMs: number;
  /** How full the leader's store is, as one of `spaceLevels`. */
  readonly space: number;
  /** A `commands` message, or the leader's `quota` as decimal text; otherwise empty. */
  readonly batch: Uint8Array;
}

interface QueryResults {
  readonly results: readonly WireResult[];
  readonly blobs: readonly Uint8Array[];
}

/** The store's global metadata. It exists once the store has switched to native commands. */
interface Format {
  readonly version: number;
  nowMs: number;
  /**
   * The number of record changes so far. Replicas compare it, because a hash of the keys omits
   * records.
   */
  changes: number;
  /** Where the conversion of existing keys to native records resumes, while it is in progress. */
  migrating?: ByteString | undefined;
}

const timersAtOnce = 1_000;
/**
 * With release 0.4, a log entry fires at most `timers` timers, plus more if its batch
 * is large enough to create many. The leader logs extra ticks to fire the rest. Changing a number
 * here needs a new cluster feature.
 */
const shortStep = { timers: 128, batchBytesPerTimer: 32, changesPerTimer: 6 };
/** Keys have a share of their own in each entry. It is replicated like the numbers above. */
const keyTimersPerTick = 512;
const readLeasesKey = '#read-leases';
const responseBytesMax = 2 ** 20;
const noBlobs: readonly Uint8Array[] = [];
export const ownPrefix: Uint8Array = new TextEncoder().encode('quorate/');

export class StoreMachine {
  readonly records: Records;
  readonly locks: FastLocks;
  readonly expired: ExpiredKeys;
  /**
   * Called after each entry that may have changed time or state. It must call the host's code, timers
   * included, through `withAdditions`.
   */
  onApplied: (notified: ReadonlySet<string>) => void = () => {};
  /** Whether any query waits for a notification. */
  hasPolls: () => boolean = () => true;
  /** Called for an unexpected exception that does not stop the member. */
  onBug: (error: unknown) => void = () => {};
  /** Called while a command drops events, on every member, and again if the log is replayed. */
  onDrop: (drop: Drop) => void = () => {};
  readonly #state: KeyState;
  readonly #view: MachineView;
  readonly #batches: BatchRunner;

  constructor(state: KeyState, records: Records) {
    this.#state = state;
    this.records = records;
    this.#view = new MachineView(state, records);
    this.#view.reportDrop = (drop) => withAdditions(() => this.onDrop(drop));
    this.locks = this.#view.locks;
    this.expired = this.#view.expired;
    this.#batches = new BatchRunner(this.#view, (error) => this.#tolerate(error));
  }

  /** Undefined until the store has switched to native commands. */
  get format(): Readonly<Format> | undefined {
    return this.records.get<Format>(formatKey);
  }

  /** The quota as the rules know it. Undefined until they need one. */
  get quotaBytes(): number | undefined {
    return loggedQuota(this);
  }

  /** Whether a leader may ever have granted a read lease. */
  get usesReadLeases(): boolean {
    return this.records.get(readLeasesKey) !== undefined;
  }

  get nextTimerMs(): number | undefined {
    const view = this.#view;
    if (isMovingTimers(view)) return 0;
    const nextMs = Math.min(
      view.timers.nextMs ?? Infinity,
      view.keyTimers.nextMs ?? Infinity,
      this.locks.nextPromotionMs ?? Infinity,
    );
    return nextMs === Infinity ? undefined : nextMs;
  }

  /**
   * Whether no store client ever wrote here. Any write leaves a key or, until compaction, a
   * tombstone.
   */
  get isUnused(): boolean {
    const { model } = this.#state;
    return model.compactRevision <= 1 && !model.hasTraceOf(ownPrefix);
  }

  /**
   * @returns undefined if there is no batch, or if it is too old to be applied
   * @throws QuorateError if the whole batch is rejected
   */
  apply(
    command: StoreCommand,
    identity: AuthIdentity | undefined,
    features: Features,
  ): AppliedBatch | undefined {
    const { action, nowMs } = command;
    this.#view.features = features;
    const { model, rules } = this.#state;
    model.refuseIfCorrupt();
    if (action === 'commands') rules.checkUser(identity);
    if (action === 'finalize') rules.checkAdmin(identity);
    if (this.format === undefined) {
      if (action === 'commands') throw notFinalized();
      if (action !== 'finalize' && !(action === 'activate' && this.isUnused)) return undefined;
      this.records.set<Format>(formatKey, {
        version: nativeVersion,
        nowMs,
        changes: 0,
        migrating: '',
      });
    }
    if (action === 'expire')
      return void this.#change(nowMs, command.space, () => this.expired.remove(command.batch));
    if (action === 'resume') this.#view.noteDowntime(this.format!.nowMs, nowMs);
    return this.#change(nowMs, command.space, (format) => {
      if (format.migrating !== undefined) {
        format.migrating = migrate(this.#view, format.migrating);
        this.#view.commit();
      }
      this.#fireTimers(command.batch.length);
      if (action === 'quota') {
        setQuota(this.#view, Number(latin1(command.batch)));
        armShelf(this.#view, storeShelf);
      }
      if (action === 'read-leases') this.records.set(readLeasesKey, true);
      if (action !== 'commands') return undefined;
      this.#requireReady();
      this.#view.identity = identity;
      return this.#batches.apply(command.batch);
    });
  }

  /** Call it when the state was loaded. @throws QuorateError `version-mismatch` */
  checkVersion(): void {
    if (this.format !== undefined) checkNativeVersion(this.format.version);
  }

  /** Drops everything cached, because a snapshot replaces the state. */
  reset(): void {
    this.records.reset();
    this.#view.timers.reset();
    this.#view.keyTimers.reset();
    this.expired.reset();
    this.#view.cache.clear();
    this.#view.existingLeases.clear();
    this.locks.index.clear();
  }

  leaseEnded(id: bigint, features: Features): void {
    if (this.format === undefined) return;
    this.#view.features = features;
    const lease = id.toString(16);
    this.#view.existingLeases.delete(lease);
    this.#change(0, spaceLevels.free, () => {
      for (const holder of this.locks.all())
        if (holder.lease === lease) this.locks.release(holder.key, holder.token);
      this.#guarded(() => onSessionEnd(this.#view, lease));
    });
  }

  /** The keys that a user needs access to in order to use the lease of a queue worker's session. */
  sessionKeys(id: bigint, user: string | undefined): ByteString[] {
    return this.format === undefined ? [] : sessionKeys(this.#view, id.toString(16), user);
  }

  /**
   * Writes keys for the fast-path lock holders in these ranges, so that an etcd command sees them.
   */
  promoteLocks(ranges: readonly LockRange[]): void {
    const holders = this.locks.within(ranges);
    if (holders.length === 0) return;
    this.#change(0, spaceLevels.free, () => {
      this.#view.promote(holders);
      this.#view.commit();
    });
  }

  /**
   * Rejects writes through etcd's API to counters, rate limits and queues, which are now stored as
   * records. @throws QuorateError `reserved-key`
   */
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
    if (!needsResponder(applied.calls)) return encodeResponse({ nowMs, results: applied.results });
    return withoutAdditions(() => this.#respond(applied, nowMs));
  }

  #respond(applied: AppliedBatch, nowMs: number): Uint8Array {
    const view = this.#view;
    view.nowMs = nowMs;
    view.features = allFeatures;
    view.budget.renew();
    if (view.scans.size > 0) view.scans.clear();
    const blobs: Uint8Array[] = [];
    const results = applied.results.map((result, at): WireResult => {
      const { 0: name, 1: args } = applied.calls[at]!;
      const rule = rulesByName.get(name);
      if (rule?.respond === undefined || isWireError(result)) return result;
      view.attached = [];
      try {
        const value = rule.respond(view, args, result[0]);
        blobs.push(...view.attached);
        return [value, result[1], view.attached.length];
      } catch (error) {
        this.#report(error);
        return { ...unexpectedFailure, maybeApplied: true };
      }
    });
    return encodeResponse({ nowMs, results }, blobs);
  }

  /** Runs queries until the response is full. Encode the results at once: they share live state. */
  query(
    calls: readonly WireCall[],
    identity: AuthIdentity | undefined,
    nowMs: number,
  ): QueryResults {
    return withoutAdditions(() => this.#query(calls, identity, nowMs));
  }

  #query(
    calls: readonly WireCall[],
    identity: AuthIdentity | undefined,
    nowMs: number,
  ): QueryResults {
    this.#state.model.rejectIfCorrupt();
    this.#state.rules.checkUser(identity);
    this.#requireReady();
    this.records.trim(true);
    const view = this.#view;
    view.identity = identity;
    view.nowMs = nowMs;
    view.features = allFeatures;
    const results: WireResult[] = [];
    const blobs: Uint8Array[] = [];
    let bytes = 0;
    let previous: WireCall | undefined;
    view.budget.renew();
    for (const call of calls) {
      view.attached = [];
      if (call === previous) view.charge(sizeOf(call));
      previous = call;
      try {
        const value = ruleFor(call, true).run(view, call[1], noBlobs);
        results.push([value, view.revision, view.attached.length]);
        for (const blob of view.attached) {
          blobs.push(blob);
          bytes += blob.length;
        }
        // Count the result too, since it can be large. Skip that for the hot `get`: it is two
        // numbers.
        if (call[0] !== 'get') bytes += sizeOf(value);
      } catch (error) {
        if (!(error instanceof QuorateError)) this.#report(error);
        results.push(error instanceof QuorateError ? wireError(error) : unexpectedFailure);
      }
      if (bytes > responseBytesMax || view.isOverBudget) break;
    }
    return { results, blobs };
  }

  #change<Result>(nowMs: number, space: number, change: (format: Format) => Result): Result {
    const view = this.#view;
    const format = this.records.edit<Format>(formatKey);
    const changesBefore = this.records.changes;
    this.expired.observe(format.nowMs);
    format.nowMs = Math.max(format.nowMs, nowMs);
    view.nowMs = format.nowMs;
    view.hasPolls = this.hasPolls();
    if (view.authorizedLeases.size > 0) view.authorizedLeases.clear();
    view.budget.renew();
    view.space = Math.max(space, this.#state.model.isFull ? spaceLevels.full : spaceLevels.free);
    try {
      return change(format);
    } finally {
      format.changes += this.records.changes - changesBefore;
      this.expired.observe(format.nowMs);
      // Deleted records free quota only once they are written back, so do that early when full.
      if (view.isFull) this.records.saveSome();
      this.records.age(view.nowMs);
      this.records.trim();
      const { notified } = view;
      if (notified.size > 0) view.notified = new Set();
      this.onApplied(notified);
    }
  }

  #fireTimers(batchBytes: number): void {
    const view = this.#view;
    let left = timersAtOnce;
    let changesMax = Number.POSITIVE_INFINITY;
    if (view.has('work-budget')) {
      left = Math.min(
        left,
        shortStep.timers + Math.floor(batchBytes / shortStep.batchBytesPerTimer),
      );
      changesMax = this.records.changes + left * shortStep.changesPerTimer;
    }
    this.#fire(view.timers, left, changesMax);
    if (view.has('key-timers')) {
      moveTimers(view);
      this.#fire(view.keyTimers, batchBytes === 0 ? keyTimersPerTick : left, Infinity);
    }
    if ((this.locks.nextPromotionMs ?? Number.POSITIVE_INFINITY) <= view.nowMs)
      view.promote(
        this.locks.all().filter(({ sinceMs }) => sinceMs + promoteAfterMs <= view.nowMs),
      );
    view.commitRemovals();
  }

  #fire(timers: Timers, count: number, changesMax: number): void {
    const view = this.#view;
    for (
      let left = count;
      left > 0 && this.records.changes < changesMax && !view.isOverBudget;
      left--
    ) {
      const timer = timers.takeDue(view.nowMs);
      if (timer === undefined) break;
      this.#guarded(() => timerHandlers[timer.kind](view, timer.subject));
    }
  }

  #report(error: unknown): void {
    withAdditions(() => this.onBug(error));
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
      if (isRejection(error)) this.#report(error);
      else this.#tolerate(error);
    }
  }

  /**
   * Rethrows an exception, which stops the member. One case is logged instead: a bug in a store
   * operation, in an entry that may come from release 0.3, which continued after such bugs.
   */
  #tolerate(error: unknown): void {
    if (this.#view.has('guarded-batches') || !isRuleBug(error)) throw error;
    this.#report(error);
  }
}

function notFinalized(): QuorateError {
  const text =
    'the store is not finalized: restart this process if the cluster was restored or recreated';
  return new QuorateError('native-store-required', text);
}
