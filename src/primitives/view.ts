/**
 * The transactional view that every store operation (a "rule") is written against. The state
 * machine implements it natively; on plain etcd the client implements it with reads and compares.
 *
 * A rule validates first and changes afterwards: records are not rolled back when it throws.
 */

import type { RuleBehaviour } from '../base/behaviours.ts';
import { QuorateError } from '../base/errors.ts';
import type { KeyValue } from '../mvcc/request.ts';
import type { ByteString } from './byte-string.ts';
import type { Downtime } from './downtime.ts';
import type { Records } from './records/records.ts';
import type { Timers } from './records/timers.ts';
import type { Shape } from './shape.ts';

/** The conditions under which a key is deleted automatically. */
export interface Lifetime {
  readonly lease?: string | undefined;
  readonly ttlMs?: number | undefined;
  /** Like `ttlMs`, but the key may live longer if that is cheaper. */
  readonly keepMs?: number | undefined;
}

interface CommonView {
  /** Cluster time, or the caller's wall clock on plain etcd. */
  readonly nowMs: number;
  /** If false, `authorize` accepts everything, and callers need not build its arguments. */
  readonly checksAccess: boolean;
  /**
   * Whether a behaviour is active for this command. Always true where nothing is logged: in
   * queries, and on plain etcd.
   */
  has(behaviour: RuleBehaviour): boolean;
  /** @throws QuorateError `access-denied` */
  authorize(access: 'read' | 'write', key: ByteString, end?: ByteString): void;
  /** @throws QuorateError `lease-not-found`, `access-denied` */
  requireLease(lease: string): void;
  /**
   * @param completion the write records finished work, and may exceed the quota by a margin. Output gets half
   *   of that, so that open streams cannot keep other jobs from finishing.
   * @throws QuorateError `no-space`
   */
  requireSpace(completion?: boolean | 'output'): void;

  /** Reads do not see the command's own key writes, which commit at one revision when it returns. */
  get(key: ByteString): KeyValue | undefined;
  exists(key: ByteString): boolean;
  /** Whether the key was created or last modified at `revision`; 0 means that it does not exist. */
  matches(key: ByteString, target: 'create' | 'mod', revision: number): boolean;
  put(key: ByteString, value: Uint8Array, lifetime?: Lifetime): void;
  delete(key: ByteString, end?: ByteString): void;

  /** A record is a JSON value that needs no history. Text that is not JSON is returned as a string. */
  record(key: ByteString): unknown;
  /** @param value undefined deletes the record */
  setRecord(key: ByteString, value: unknown, keepMs?: number): void;

  /** Adds bytes to the response and returns their index. */
  attach(bytes: Uint8Array): number;
}

export type DropReason = 'cancelled' | 'keep-failed' | 'inbox-full';

/** Events or ids that a command has dropped. See `workflow/yielding-events.ts` and `queue/kept-ids.ts`. */
export interface Drop {
  readonly queue: ByteString;
  readonly id: ByteString;
  readonly count: number;
  readonly reason: DropReason | 'ids-full';
}

/** The view inside the state machine. */
export interface NativeView extends CommonView {
  /** The latest time during which the whole cluster was stopped. */
  readonly downtime: Downtime | undefined;
  readonly native: true;
  readonly records: Records;
  readonly timers: Timers;
  /** Those of keys with a TTL, which would hold up the others. See `key-expiry.ts`. */
  readonly keyTimers: Timers;
  /** The latest revision. */
  readonly revision: number;
  /** The caller's name; empty without authentication. */
  readonly user: string;
  /** Whether the store is at its quota. */
  readonly isFull: boolean;
  /**
   * Whether the entry's budget is spent, so deferrable work should stop. See
   * `native/entry-budget.ts`.
   */
  readonly isOverBudget: boolean;
  /**
   * Charges the log entry's work budget for data that a call reads or rewrites, beyond its own
   * arguments and its record changes.
   */
  charge(bytes: number): void;
  /** Up to `limit` keys from the start of a range. */
  keys(from: ByteString, to: ByteString, limit: number): ByteString[];
  /** Only for queries: the revision of a key's latest put or deletion before `before`. 0 means any. */
  lastChange(key: ByteString, before: number): number | undefined;
  /** Only for `respond`: whether a lock is known to have one key, or at most `permits` of which none states another number. */
  admitsAll(prefix: ByteString, permits: number): boolean;
  /** Whether a further contender with these `permits` would hold the lock at once. */
  hasFreePermit(prefix: ByteString, permits: number): boolean;
  /** Deletes a key if it was last modified at `revision`. Nothing else in this commit may change it. */
  deleteIfAt(key: ByteString, revision: number): boolean;
  /** Writes the buffered removals of expired keys at a revision of their own. */
  commitRemovals(): void;
  hasLease(lease: string): boolean;
  grantLease(lease: string, ttlSeconds: number): void;
  /** Grants a free lock without writing its key. Returns false if the key must be written. */
  lockFast(key: ByteString, value: ByteString, lease: string): boolean;
  /** Undoes `lockFast`. Returns false if the holder has a key by now, or is gone. */
  unlockFast(key: ByteString, token: number): boolean;
  /** Re-evaluates the queries that wait on a channel. */
  notify(channel: string): void;
  /** Lets the leader log it. It changes no state. */
  reportDrop(drop: Drop): void;
}

export interface ScanOptions {
  readonly limit?: number;
  readonly keysOnly?: boolean;
}

/**
 * The view on plain etcd, where the client runs the operation and commits if what it read is
 * unchanged.
 */
export interface OptimisticView extends CommonView {
  readonly native: false;
  /** Unlike other reads, a scan is not validated at commit. */
  scan(
    from: ByteString,
    to: ByteString,
    options?: ScanOptions,
  ): { readonly kvs: readonly KeyValue[]; readonly count: number };
  /** Fetches keys in one request before they are read one by one. */
  prefetch(keys: readonly ByteString[]): void;
  /** Rejects the write unless `key` could later be rewritten with `bytes` more. */
  reserve(key: ByteString, bytes: number): void;
}

export type View = NativeView | OptimisticView;

/** The definition of one store operation, such as a put or a queue claim. */
export interface Rule<Args, Result, Response = Result> {
  /** The operation's name in the log. Once released, its behaviour must never change. */
  readonly name: string;
  readonly args: Shape<Args>;
  /** The behaviour that introduced this name. `always` is only for those of the first native store. */
  readonly since: RuleBehaviour | 'always';
  /** The newest behaviour that these arguments require, if older releases would reject them. */
  needs?(args: Args): RuleBehaviour | undefined;
  /** A query changes nothing and is not logged. */
  readonly query?: boolean;
  /**
   * Whether the call may exceed `pendingBytesMax`: it finishes or releases work, so rejecting it would add
   * load. The running handlers, held locks and waiting callers must bound the number of such calls.
   */
  isEssential?(args: Args): boolean;
  /**
   * Runs the operation. Its result is saved for retries, so it must be small JSON that shares no
   * object with a record.
   */
  run(view: View, args: Args, blobs: readonly Uint8Array[]): Result;
  /**
   * Builds the response from the result and current state. Only the member that responds runs it.
   */
  respond?(view: NativeView, args: Args, result: Result): Response;
  /** A query with a channel can be long-polled until it returns something other than null. */
  channel?(args: Args): string;
  /** One notification wakes one waiter instead of all. */
  readonly wakesOne?: boolean;
}

export type AnyRule = Rule<unknown, unknown, unknown>;

/** Defines a store operation, and infers its types from the definition. */
export function rule<Args, Result, Response = Result>(
  definition: Rule<Args, Result, Response>,
): Rule<Args, Result, Response> {
  // Absent fields must not be inherited from a host's additions to `Object.prototype`.
  const absent = {
    needs: undefined,
    query: undefined,
    isEssential: undefined,
    respond: undefined,
    channel: undefined,
    wakesOne: undefined,
  };
  return { ...absent, ...definition } as typeof definition;
}

/** The error for a feature that only a native store has. */
export function nativeRequired(feature: string): QuorateError {
  return new QuorateError(
    'native-store-required',
    `cannot use ${feature} on plain etcd or before an upgrade is finalized: use Quorate members, upgrade all of them and run \`quorate finalize\``,
    { details: { feature } },
  );
}

/** @throws QuorateError `native-store-required` */
export function native(view: View, feature: string): NativeView {
  if (view.native) return view;
  throw nativeRequired(feature);
}

/** @throws QuorateError `malformed-message` */
export function requireBlobs(blobs: readonly Uint8Array[], count: number): void {
  if (blobs.length >= count) return;
  throw new QuorateError('malformed-message', `a command has ${blobs.length} of ${count} values`);
}
