/** The interface through which src/cluster manages a member's role. */
import type { QuorateError } from '../../base/errors.ts';
import type { RequestOptions } from '../requests.ts';

/** Where a replica runs. */
export interface ReplicaProcess {
  /** The machine's own name, whatever `cluster.host` says. */
  readonly host: string;
  readonly pid: number;
  /** An absolute path. */
  readonly dataDir: string;
}

/** The state of a cluster that manages its own membership. */
export interface ManagedStatus {
  /** The role of each member. A `joining` member is catching up. */
  readonly roles: readonly {
    readonly name: string;
    readonly role: 'voter' | 'standby' | 'joining' | 'leaving';
    readonly responding: boolean;
    /** Set while its disk hangs or is full. It does not count in `failuresTolerated`. */
    readonly cannotWrite?: true;
    /** Absent until the member has reported it. */
    readonly process?: ReplicaProcess;
  }[];
  /** The number of replicas that are connected as clients. */
  readonly clients: number;
  /** The processes of up to 100 of them. */
  readonly clientProcesses?: readonly ReplicaProcess[];
  /** How many voters can fail at once without stopping the cluster. */
  readonly failuresTolerated: number;
  /** The age of the oldest change that is not in the bucket yet; 0 if there is none. Absent without a bucket. */
  readonly backupAgeMs?: number;
  /** Whether new uploads are encrypted. Absent without a bucket. */
  readonly isBackupEncrypted?: boolean;
  /** Says that the backup has stalled, and why. Absent while it keeps up. */
  readonly backupProblem?: string;
  /**
   * The cluster's generation. It grows with each bootstrap, restart from the backup, takeover and
   * restore. Absent without a bucket.
   */
  readonly epoch?: number;
  /** The duration of the cluster's lease in the bucket. Absent unless it recovers automatically. */
  readonly leaseMs?: number;
  /** The number of automatic recoveries so far. Absent without a bucket. */
  readonly recoveries?: number;
  /**
   * The latest automatic recovery: when it happened, and the time of the last write that it certainly
   * kept, in Unix milliseconds. Later writes may be lost. Absent if there was none.
   */
  readonly lastRecovery?: { readonly atMs: number; readonly keptUntilMs: number };
  /** The release whose formats the cluster stores, such as `0.8`. */
  readonly release?: string;
  /**
   * Set while an upgrade can be rolled back to `release`. `untilMs` is the deadline in Unix milliseconds,
   * and is absent until the last older replica has left.
   */
  readonly rollback?: { readonly untilMs?: number };
}

/** Disks that hang. `no-quorum` if that stops this member's writes, and otherwise a warning. */
export interface DiskFault {
  readonly status: 'no-quorum' | 'ok';
  readonly message: string;
}

export interface MemberManager {
  /** Handles a request about roles. */
  answer(payload: Uint8Array): Promise<Uint8Array>;
  /**
   * Returns the cluster's status, or undefined while some member runs without the `cluster` option.
   */
  status(): Promise<ManagedStatus | undefined>;
  /** The status's `backupProblem`, as the coordinator last reported it. */
  readonly backupProblem: string | undefined;
  readonly diskFault: DiskFault | undefined;
  ready(options: RequestOptions): Promise<void>;
  /** Logs the member's failure, earlier or later: `close()` resolves even if it could not leave. */
  beginClose(): void;
  /**
   * Hands over the member's vote or, if it is the last member, completes the backup. Never rejects.
   */
  leave(): Promise<void>;
  /**
   * Whether {@link leave} was called, in which case this member's removal is expected, not an
   * error.
   */
  readonly isLeaving: boolean;
  /** Whether the member votes in a cluster with a bucket, so that it must leave or seal. */
  readonly isNeeded: boolean;
  /** Whether the member has caught up once since it started. */
  readonly hasCaughtUp: boolean;
  /** Whether the store has just recovered, so that workers must flush their claims. */
  readonly flushesClaims: boolean;
  /**
   * Why the member must not serve the store now; undefined if it may.
   * @param sessionTtlMs the TTL of the session that the call grants or renews, if any
   */
  obstacle(sessionTtlMs?: number): string | undefined;
  /** How long it is certain that no recovery replaces the cluster. 0 if there is an obstacle. */
  readonly servesForMs: number;
  /** Calls `listener` when the member stops. Returns a function that unsubscribes. */
  onStop(listener: () => void): () => void;
  /** Called as soon as the member stops, with the reason. */
  stopped(error: QuorateError | null): void;
}
