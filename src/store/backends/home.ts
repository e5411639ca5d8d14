/**
 * A home is where a store lives: a member in this process, a cluster of etcd's, or memory. It can do
 * what etcd v3 can do, in the words of the key-value model, and nothing more: all that the store
 * offers is written once, upon this.
 *
 * A home makes one attempt at a time. Its errors are `QuorateError`s that say with `maybeApplied`
 * whether a write may have taken effect; whether to try again is decided above.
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
   * {@link HomeWatch.resume}; the events are taken all the same.
   */
  told(events: readonly KeyEvent[], revision: number): boolean;
  /** The watch is over: `compacted` where its history is gone, anything else where it broke. */
  ended(error: QuorateError): void;
}

/** A watch under way. */
export interface HomeWatch {
  resume(): void;
  /** Nothing is told any more. */
  close(): void;
}

/** A lease as it was granted. */
export interface Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
}

/** A member of the cluster that keeps the store. */
export interface StoreMember {
  /** Unsigned 64 bits, as hexadecimal digits. */
  readonly id: string;
  /** Empty for one that was added and has never started. */
  readonly name: string;
  /** Whether it can be reached from here at present. */
  readonly reachable: boolean;
  readonly leader: boolean;
  /** Whether its vote counts; a learner only follows. */
  readonly voter: boolean;
}

/** A member of this process, with the key-value service on it. */
export interface Served {
  readonly kv: Kv;
  readonly member: Member;
}

export interface Home {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** What this process serves of it, where it is a member itself. */
  readonly served?: Served | undefined;
  transact(request: TxnRequest, limits: AttemptLimits): Promise<TxnResponse>;
  range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse>;
  watch(range: WatchedRange, receiver: WatchReceiver): HomeWatch;
  grantLease(ttlSeconds: number, limits: AttemptLimits): Promise<Lease>;
  /** @returns the seconds it has again; 0: there is no such lease */
  keepLease(id: bigint, limits: AttemptLimits): Promise<number>;
  revokeLease(id: bigint, limits: AttemptLimits): Promise<void>;
  /** Why nothing is decided at present, as the end of a sentence; empty if nothing is known. */
  readonly obstacle?: string;
  members(limits: AttemptLimits): Promise<readonly StoreMember[]>;
  /** Figures of its own for Prometheus, if it has any. */
  readonly metricsRegistry?: Registry;
  /** Calls `listener` once if the home ends by itself; returns how to stop that. */
  onEnd(listener: (error: QuorateError) => void): () => void;
  close(): Promise<void>;
}
