/**
 * A backend connects a store to its cluster: a member in this process, remote members, etcd or memory.
 * It makes one attempt per call. Its errors say with `maybeApplied` whether a write may have taken
 * effect, and the layers above decide whether to retry.
 */
import type { Registry } from 'prom-client';
import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { QuorateError } from '../../base/errors.ts';
import type { Kv } from '../../kv/api.ts';
import type { Member } from '../../member/member.ts';
import type {
  KeyEvent,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';

/** How long an attempt may take, and what ends it before that. */
export interface AttemptLimits {
  readonly signal: CancelSignal;
  readonly timeoutMs: number;
}

/** Which keys are watched, as in a range, and from when on. */
export interface WatchedRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision to be told of; 0: what comes from now on. */
  readonly startRevision: number;
}

/** Takes what a watch tells. */
export interface WatchReceiver {
  /**
   * Everything up to `revision`, that one included, has been told with this. False asks to wait for
   * {@link BackendWatch.resume}; the events are taken all the same.
   */
  told(events: readonly KeyEvent[], revision: number): boolean;
  /**
   * The range has almost certainly had no further changes up to `revision`. Resume from there only if
   * the exact revision has been compacted.
   */
  quiet?(revision: number): void;
  /** The watch is over: `compacted` where its history is gone, anything else where it broke. */
  ended(error: QuorateError): void;
}

/** A watch under way. */
export interface BackendWatch {
  resume(): void;
  /** Nothing is told any more. */
  close(): void;
}

/** A lease as it was granted. */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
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

/** A member of this process, with the key-value service on it. */
export interface Served {
  readonly kv: Kv;
  readonly member: Member;
}

export interface Backend {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** What this process serves of it, where it is a member itself. */
  readonly served?: Served | undefined;
  /** The current revision, if the backend knows it without a request. */
  readonly currentRevision?: number | undefined;
  /** How long `close()` waits for each of its last requests. Default 1,000. */
  readonly farewellMs?: number;
  /** How long a long poll may wait on this transport. Default 4,000. */
  readonly pollMs?: number;
  /** Sends an encoded native request. @throws QuorateError `native-store-required` if the server has none */
  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array>;
  /** A hint that a native request follows at the end of this event-loop turn. */
  expectRequest?(): void;
  transact(request: TxnRequest, limits: AttemptLimits): Promise<TxnResponse>;
  range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse>;
  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch;
  grantLease(ttlSeconds: number, limits: AttemptLimits): Promise<Lease>;
  /** @returns the seconds it has again; 0: there is no such lease */
  keepLease(id: bigint, limits: AttemptLimits): Promise<number>;
  /** Keeps a lease alive while this thread is blocked, if the backend can. */
  renewInBackground?(id: bigint, intervalMs: number): BackgroundRenewal;
  revokeLease(id: bigint, limits: AttemptLimits): Promise<void>;
  /** Why nothing is decided at present, as the end of a sentence; empty if nothing is known. */
  readonly obstacle?: string;
  members(limits: AttemptLimits): Promise<readonly StoreMember[]>;
  /** The active alarm of a cluster that has no native status. */
  alarm?(limits: AttemptLimits): Promise<'no-space' | 'corrupt' | undefined>;
  /** Throws if retrying is pointless, because no timeout can pass on this backend's clock. */
  checkConnected?(): void;
  /** The whole state, in the format that restores this kind of cluster. */
  backup?(): AsyncIterable<Uint8Array>;
  /** Figures of its own for Prometheus, if it has any. */
  readonly metricsRegistry?: Registry;
  /** Calls `listener` once if the backend ends by itself; returns how to stop that. */
  onEnd(listener: (error: QuorateError) => void): () => void;
  close(): Promise<void>;
}
