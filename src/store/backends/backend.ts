/**
 * A backend connects a store to its cluster: a member in this process, remote members, etcd or
 * memory. It makes one attempt per call. Its errors say with `maybeApplied` whether a write may
 * have taken effect, and the layers above decide whether to retry.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Kv, Permission } from '../../kv/api.ts';
import type { BoardMemory } from '../../kv/store/read-leases/board.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import type { Member } from '../../member/member.ts';
import type { Registry } from '../../member/monitoring/prometheus.ts';
import type {
  KeyEvent,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { HttpExchange } from '../../ports/http.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';

/** The timeout and cancellation signal of one attempt. */
export interface AttemptLimits {
  readonly signal: CancelSignal;
  readonly timeoutMs: number;
}

/** The key range and start revision of a watch. */
export interface WatchedRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision to deliver; 0 means future changes only. */
  readonly startRevision: number;
}

/** Receives a watch's events. */
export interface WatchReceiver {
  /**
   * Delivers the remaining events up to and including `revision`. Returning false accepts them, but
   * pauses the watch until {@link BackendWatch.resume}.
   */
  received(events: readonly KeyEvent[], revision: number): boolean;
  /**
   * A hint that the range had no further changes up to `revision`. It is not certain, so resume
   * from there only if the last confirmed revision has been compacted.
   */
  quiet?(revision: number): void;
  /**
   * Called before `received` by backends whose cluster can be restored or recreated. They may omit
   * it while nothing has changed.
   * @param mayHaveRestarted the member's history may have changed since the previous response
   */
  servedBy?(clusterId: bigint, mayHaveRestarted: boolean): void;
  /** The watch has ended: with `compacted` if its history is gone, otherwise because it failed. */
  ended(error: QuorateError): void;
}

/** An active watch. */
export interface BackendWatch {
  resume(): void;
  /** Reports the current revision now, if that costs no request. */
  progress?(): void;
  /** Stops the watch. The receiver gets no further calls. */
  close(): void;
}

/** A granted lease. */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** The cluster that granted it. Set by backends whose cluster can be restored or recreated. */
  readonly clusterId?: bigint | undefined;
}

/** Renews a lease on another thread. */
export interface BackgroundRenewal {
  /** The time since the last successful renewal was sent; Infinity if there is none. */
  ageMs(): number;
  stop(): void;
}

/** A member of the cluster that hosts the store. */
export interface StoreMember {
  /** An unsigned 64-bit integer in hexadecimal. */
  readonly id: string;
  /** Empty if the member was added but has not started yet. */
  readonly name: string;
  /** Whether the member is currently reachable from this process. */
  readonly reachable: boolean;
  readonly leader: boolean;
  /** Whether the member votes. False for a learner. */
  readonly voter: boolean;
}

/** The user that a backend has logged in as. `everything` is true for root. */
export interface BackendUser {
  readonly name: string;
  readonly everything: boolean;
  readonly permissions: readonly Permission[];
}

/** A member in this process and its key-value service. */
export interface Served {
  readonly kv: Kv;
  readonly member: Member;
}

/** What is wrong with a member even while its cluster has a quorum. `ok` is only a warning. */
export interface MemberFault {
  readonly status: 'corrupt' | 'error' | 'no-quorum' | 'ok';
  readonly message: string;
}

/** Combines the problems that a self-managing cluster reports. */
export function clusterFault(problems: {
  readonly diskFault?: MemberFault | undefined;
  readonly backupProblem?: string | undefined;
}): MemberFault | undefined {
  const { diskFault, backupProblem } = problems;
  const message = [diskFault?.message, backupProblem].filter(Boolean).join('; ');
  return message === '' ? undefined : { status: diskFault?.status ?? 'ok', message };
}

/** A web console, wherever it runs. */
export interface HostedConsole {
  handle(exchange: HttpExchange): void;
  close(): void;
}

/** Runs consoles next to a member that is on another thread or in another process. */
export interface ConsoleHost {
  open(
    hostNames: readonly string[],
    authorize: (exchange: HttpExchange) => string | Promise<string>,
  ): HostedConsole;
}

export interface BackendCloseOptions {
  /**
   * Set when another process takes over the data directory, so the member neither leaves the
   * cluster nor marks its backup as final.
   */
  readonly keepsPlace?: boolean;
}

/** The calls on keys and leases that the native protocol does not carry. */
export interface Calls {
  transact(request: TxnRequest): TxnResponse;
  range(request: RangeRequest): RangeResponse;
  grantLease(ttlSeconds: number): Lease;
  /** @returns the renewed TTL in seconds; 0 if the lease is gone */
  keepLease(id: bigint): number;
  revokeLease(id: bigint): void;
}

export interface CallLimits extends AttemptLimits {
  /**
   * For `keepLease`: the lease counts as gone in any other cluster. Backends that relay drop it,
   * because their targets share one history even if their ids differ.
   */
  readonly clusterId?: bigint | undefined;
}

export const callNames = ['transact', 'range', 'grantLease', 'keepLease', 'revokeLease'] as const;
export type CallName = (typeof callNames)[number];
type CallInput<Name extends CallName> = Parameters<Calls[Name]>[0];
export type CallResult<Name extends CallName> = Promise<ReturnType<Calls[Name]>>;
export type CallHandlers<Limits = CallLimits> = {
  readonly [Name in CallName]: (input: CallInput<Name>, limits: Limits) => CallResult<Name>;
};

export type BackendCall<Limits = CallLimits> = <Name extends CallName>(
  name: Name,
  input: CallInput<Name>,
  limits: Limits,
) => CallResult<Name>;

export function dispatch<Limits = CallLimits>(handlers: CallHandlers<Limits>): BackendCall<Limits> {
  return (name, input, limits) => handlers[name](input, limits);
}

export type BackendPorts = Pick<Backend, 'clock' | 'random' | 'logger'>;

export interface Backend {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;

  /**
   * Sends an encoded native request.
   * @throws QuorateError `native-store-required` if the server has none
   */
  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array>;
  readonly call: BackendCall;
  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch;
  /**
   * Resolves once every acknowledged write is in the bucket; to false if there is no bucket.
   * @param canWait whether it may wait up to half a second once the budget of such uploads is spent
   */
  flush(limits: AttemptLimits, canWait: boolean): Promise<boolean>;
  /** The whole state, in the format that restores this kind of cluster. */
  backup(): AsyncIterable<Uint8Array>;
  /** How long a long poll may wait on this transport. */
  readonly pollMs: number;

  // The cluster's state

  members(limits: AttemptLimits): Promise<readonly StoreMember[]>;
  /** Undefined unless the backend logs in to a cluster with access control. */
  user(limits: AttemptLimits): Promise<BackendUser | undefined>;
  /** The status and roles, if this is a client of a self-managing cluster that has a leader. */
  clusterStatus(limits: AttemptLimits): Promise<ManagedStatus | undefined>;
  /** The active alarm, read through etcd's API on a cluster without native store commands. */
  alarm(limits: AttemptLimits): Promise<'no-space' | 'corrupt' | undefined>;
  /** The fault of the member in use, if it has one. */
  fault(limits: AttemptLimits): Promise<MemberFault | undefined>;
  /** Why the cluster cannot commit, as a suffix for error messages; empty if unknown. */
  readonly obstacle: string;
  /** The current revision, if the backend knows it without a request. */
  readonly currentRevision: number | undefined;

  // A member on this host

  /** The member, if it runs in this thread. */
  readonly served: Served | undefined;
  /** The name of the member that this process runs, or last ran. */
  readonly memberName: string | undefined;
  readonly consoleHost: ConsoleHost | undefined;
  readonly metricsRegistry: Registry | undefined;
  /** Whether this process's member votes, so that its crash could strand the store. Never rejects. */
  isNeeded(): Promise<boolean>;
  /** Keeps a lease alive while this thread is blocked, if the backend can. */
  renewInBackground(id: bigint, intervalMs: number): BackgroundRenewal | undefined;
  /**
   * Asks the member in this process for a read lease, under which it keeps the board current.
   * @returns how long it lasts from before this call; 0 if there is none
   */
  leaseReads(board: BoardMemory): Promise<number>;

  // A virtual clock

  /** Whether time passes only when a test advances it. */
  readonly hasManualClock: boolean;
  /** After this many probes without a use, a local copy probes as rarely as it can. */
  readonly idleProbesMax: number;
  /** How much time a test is about to skip. */
  readonly skipsMs: number;
  /** Tells a virtual clock that work starts which may do real I/O. Call the result when it ends. */
  expectIo(work: object | undefined, timeoutMs: number): (() => void) | undefined;
  /** Throws if retrying is pointless, because no timeout can pass on this backend's clock. */
  checkConnected(): void;

  // Shutdown

  /** Says that the store is closing, so that its member can give its vote away during the drain. */
  retire(isRetiring: boolean): void;
  /** How long a closing store waits for each of its last requests. */
  readonly farewellMs: number;
  /** Calls `listener` once if the backend shuts down by itself. Returns an unsubscribe function. */
  onEnd(listener: (error: QuorateError) => void): () => void;
  close(options?: BackendCloseOptions): Promise<void>;
}
