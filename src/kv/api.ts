/**
 * The key-value service's interface for servers and embedding applications: etcd's v3 API as typed
 * calls. A server only translates the protocol.
 *
 * Every call names its {@link Caller}, and anonymous calls are denied while authentication is
 * enabled. Errors are `QuorateError`s; the codes in `base/etcd-error-codes.ts` carry etcd's
 * messages. Besides its documented errors, any call may throw `request-timed-out` (or a variant),
 * `no-leader`, `leader-changed`, `server-stopped`, `request-canceled`, `too-many-requests`,
 * `request-too-large` or `corrupt-cluster`. With authentication, it may also throw
 * `user-name-empty` (no caller), `auth-revision-old` or `access-denied`.
 *
 * Cluster, member and lease ids are unsigned 64 bits (leases signed), hence bigint. Revisions,
 * counts and sizes are exact numbers. Keys and values in results may be views of the member's state,
 * so copy them before changing them.
 *
 * Length: one interface and its types, which are read together.
 */

import type { CancelSignal } from '../base/cancel-signal.ts';
import type { QuorateError } from '../base/errors.ts';
import type { KeyHistoryPart, KeyHistoryRequest } from '../mvcc/key-history.ts';
import type { KeySelection } from '../mvcc/leases.ts';
import type {
  CompactRequest,
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyEvent,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../mvcc/request.ts';

/** An authenticated user, as returned by {@link Kv.identify}. */
export interface Caller {
  readonly user: string;
  /** The auth revision at which the token was issued; 0 means the current one. */
  readonly revision: number;
  /** Identifies the password that the user had then. @internal */
  readonly passwordStamp?: string | undefined;
}

/** The credentials of a request. */
export interface Credentials {
  /** From the metadata `token` or `authorization`, without `Bearer `. */
  readonly token?: string | undefined;
  /** The common name of a verified client certificate; never set by the JSON gateway. */
  readonly certificateName?: string | undefined;
}

/** Options of every call. @inline */
export interface CallOptions {
  /** The authenticated caller. Default: anonymous, which is denied if authentication is enabled. */
  readonly caller?: Caller | undefined;
  /** Identifies a waiting call, if authentication is enabled after it began. @internal */
  readonly credentials?: Credentials | undefined;
  /** Cancels the call, which then rejects with code `request-canceled`. Default: none. */
  readonly signal?: CancelSignal | undefined;
  /**
   * Rejects with code `request-timed-out` after this time. Default and maximum: 5 s plus two
   * election timeouts.
   */
  readonly timeoutMs?: number | undefined;
}

/** Options of a read. @inline */
export interface ReadOptions extends CallOptions {
  /** Reads local state without contacting peers, so the result may be stale. Default false. */
  readonly serializable?: boolean | undefined;
}

/** The fields of etcd's response header. */
export interface HeaderFields {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly raftTerm: number;
  /** This member's current revision, for responses that have none of their own. */
  readonly revision: number;
}

export interface LeaseStatus {
  readonly id: bigint;
  /** The remaining seconds; −1 if the lease does not exist. */
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  /** Empty unless requested. */
  readonly keys: readonly Uint8Array[];
}

export interface LeaseGranted {
  readonly id: bigint;
  /** The granted TTL, which may exceed the requested one. */
  readonly ttlSeconds: number;
}

export interface WatchCreateRequest {
  /** Empty means the single byte 0, the smallest key. */
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** The first revision to deliver; 0 means future changes only. */
  readonly startRevision: number;
  /** Sends periodic progress notifications while there are no events. */
  readonly progressNotify: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  readonly prevKv: boolean;
  /** 0n lets the service assign an id. */
  readonly watchId: bigint;
  /** Events of one revision may be split over several responses. */
  readonly fragment: boolean;
}

/** One message to a watching client. */
export interface WatchResponse {
  /** The header's revision: the watch has received all events up to it. May be 0. */
  readonly revision: number;
  /** −1n if the response is for the whole stream, or for a rejected watch. */
  readonly watchId: bigint;
  readonly created: boolean;
  readonly canceled: boolean;
  /** The reason for cancellation, if any. Its code maps to etcd's message. */
  readonly cancelReason: QuorateError | undefined;
  /** Nonzero if the watch needed revisions below this one, which have been compacted. */
  readonly compactRevision: number;
  /** More events of the same revision follow in the next response. */
  readonly fragment: boolean;
  readonly events: readonly KeyEvent[];
}

/** Receives the responses of a watch stream. */
export interface WatchSink {
  /**
   * Delivers a response. Returning false accepts it, but pauses the stream until {@link
   * WatchStream.resume}.
   */
  send(response: WatchResponse): boolean;
  /** The service has ended the stream, with `no-leader` or `server-stopped`. */
  ended(error: QuorateError): void;
}

/** Options of a watch stream. @inline */
export interface WatchStreamOptions {
  /** The authenticated caller. Default: anonymous, which is denied if authentication is enabled. */
  readonly caller?: Caller | undefined;
  /** Replaces `caller`, and is checked for each new watch. @internal */
  readonly credentials?: Credentials | undefined;
  /**
   * Ends the stream with `no-leader` after three election timeouts without a leader. Default false.
   */
  readonly requireLeader?: boolean | undefined;
  /** The size at which responses of `fragment` watches are split. Default 2 MiB + 512 KiB. */
  readonly fragmentBytesMax?: number | undefined;
}

/** A client's watch stream. Its methods never throw: responses and errors go to the sink. */
export interface WatchStream {
  create(request: WatchCreateRequest): void;
  /** Ignores an unknown id. */
  cancel(watchId: bigint): void;
  /** Requests a progress notification, which is sent once all watches have caught up. */
  progress(): void;
  /** Resumes delivery after the sink returned false. */
  resume(): void;
  close(): void;
}

/** Proof of having won an election. */
export interface LeaderKey {
  readonly name: Uint8Array;
  readonly key: Uint8Array;
  /** The creation revision of the key: a fencing token, which grows from leader to leader. */
  readonly revision: number;
  readonly lease: bigint;
}

export interface LockResponse {
  readonly key: Uint8Array;
  /** The creation revision of the key: a fencing token, which grows from holder to holder. */
  readonly fencingToken: number;
  readonly revision: number;
}

export interface ClusterMember {
  readonly id: bigint;
  /** Empty for a member that was added and has not started yet. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
}

/** A member's health, as seen by the member that reports it. */
export interface MemberState {
  readonly id: bigint;
  readonly reachable: boolean;
  /** Whether the member is a voter in every Raft group. */
  readonly voter: boolean;
}

export interface MemberAdded {
  readonly member: ClusterMember;
  readonly members: readonly ClusterMember[];
}

export interface KvStatus {
  /** The members that have joined. */
  readonly members?: readonly MemberState[];
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  /** Infinity if there is no quota. */
  readonly dbSizeQuotaBytes: number;
  /** 0n if no leader is known. */
  readonly leader: bigint;
  readonly raftIndex: number;
  readonly raftTerm: number;
  readonly raftAppliedIndex: number;
  readonly isLearner: boolean;
  /** Current problems: a missing leader, and active alarms. */
  readonly errors: readonly ('no-leader' | 'no-space' | 'corrupt')[];
  /** Names the groups whose replica on this member has diverged. */
  readonly quarantines?: readonly string[];
  /** The active alarms known to this member. */
  readonly alarms: readonly Alarm[];
}

export type AlarmType = 'no-space' | 'corrupt';

export interface Alarm {
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

export interface AlarmRequest {
  readonly action: 'get' | 'activate' | 'deactivate';
  /** 0n means any member for `get` and `deactivate`. */
  readonly memberId: bigint;
  /** Undefined matches any alarm, and activates none. */
  readonly alarm: AlarmType | undefined;
}

export interface HashKvResponse {
  /** An unsigned 32-bit integer. */
  readonly hash: number;
  readonly compactRevision: number;
  readonly hashRevision: number;
}

/** A streamed snapshot: a bbolt file, followed by its 32-byte SHA-256. */
export interface SnapshotStream {
  /** The total size of {@link SnapshotStream.chunks}. */
  readonly sizeBytes: number;
  /** Chunks of up to 32 KiB; the last is the checksum. Stopping early releases the snapshot. */
  readonly chunks: AsyncIterable<Uint8Array>;
}

export type PermissionType = 'read' | 'write' | 'read-write';

export interface Permission {
  readonly type: PermissionType;
  readonly key: Uint8Array;
  /** Empty for a single key; a zero byte for all keys from `key` on. */
  readonly rangeEnd: Uint8Array;
}

export interface UserAddRequest {
  readonly name: string;
  readonly password: string;
  /** The user cannot log in by password. */
  readonly noPassword: boolean;
  /** A bcrypt hash in base64, as in etcd. Takes precedence over `password`. */
  readonly hashedPassword: string;
}

/** Keys, transactions and history. */
export interface KvKeys {
  range(request: RangeRequest, options?: ReadOptions): Promise<RangeResponse>;
  /** Streams a large range in chunks at one revision. The last chunk has `more` and `count`. */
  rangeStream(request: RangeRequest, options?: ReadOptions): AsyncIterable<RangeResponse>;
  /** Returns the versions of a key since the last compaction, newest first. */
  keyHistory(request: KeyHistoryRequest, options?: ReadOptions): Promise<KeyHistoryPart>;
  put(request: PutRequest, options?: CallOptions): Promise<PutResponse>;
  deleteRange(request: DeleteRangeRequest, options?: CallOptions): Promise<DeleteRangeResponse>;
  /** Runs a transaction. As in etcd, `serializable` applies only if it is read-only. */
  txn(request: TxnRequest, options?: ReadOptions): Promise<TxnResponse>;
  compact(
    request: CompactRequest & {
      /** Waits until the space has been freed. */
      readonly physical: boolean;
    },
    options?: CallOptions,
  ): Promise<{ readonly revision: number }>;
  watch(sink: WatchSink, options?: WatchStreamOptions): WatchStream;
}

export interface KvLeases {
  /**
   * Grants a lease. An `id` of 0n generates one.
   * @throws `lease-exists`, `lease-ttl-too-large`, `no-space`
   */
  leaseGrant(
    request: { readonly id: bigint; readonly ttlSeconds: number },
    options?: CallOptions,
  ): Promise<LeaseGranted>;
  /** @throws `lease-not-found` */
  leaseRevoke(id: bigint, options?: CallOptions): Promise<{ readonly revision: number }>;
  /** Renews a lease. A TTL of 0 in the response means that it does not exist. */
  leaseKeepAlive(id: bigint, options?: CallOptions): Promise<LeaseGranted>;
  leaseTimeToLive(
    request: { readonly id: bigint; readonly keys: boolean },
    options?: CallOptions,
  ): Promise<LeaseStatus>;
  leases(options?: CallOptions): Promise<readonly bigint[]>;
  /** A lease's keys according to local state. @internal */
  leaseKeys(id: bigint, options: CallOptions, selection?: KeySelection): readonly Uint8Array[];
}

/** Locks and elections, compatible with etcd's v3lock and v3election. */
export interface KvElections {
  /** Waits until the lock is acquired or `signal` fires. The lease must stay alive. */
  lock(
    request: { readonly name: Uint8Array; readonly lease: bigint },
    options?: CallOptions,
  ): Promise<LockResponse>;
  unlock(key: Uint8Array, options?: CallOptions): Promise<{ readonly revision: number }>;
  /** Waits until elected. */
  campaign(
    request: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
    options?: CallOptions,
  ): Promise<{ readonly leader: LeaderKey; readonly revision: number }>;
  /** @throws `election-not-leader`, `election-leader-missing` */
  proclaim(
    request: { readonly leader: LeaderKey | undefined; readonly value: Uint8Array },
    options?: CallOptions,
  ): Promise<{ readonly revision: number }>;
  /** @throws `election-no-leader` */
  leader(
    name: Uint8Array,
    options?: CallOptions,
  ): Promise<{ readonly kv: KeyValue; readonly revision: number }>;
  /** Yields the current leader, then each new leader and proclamation, until `signal` fires. */
  observe(
    name: Uint8Array,
    options?: CallOptions & Pick<WatchStreamOptions, 'requireLeader'>,
  ): AsyncIterable<{ readonly kv: KeyValue; readonly revision: number }>;
  resign(
    leader: LeaderKey | undefined,
    options?: CallOptions,
  ): Promise<{ readonly revision: number }>;
}

/** Users, roles and permissions. */
export interface KvAuth {
  /**
   * Identifies the caller. Returns undefined if it is anonymous or authentication is disabled.
   * Returns a promise only if the token has not reached this member yet.
   * @throws (or rejects with) QuorateError `invalid-auth-token`
   */
  identify(credentials: Credentials): Caller | undefined | Promise<Caller | undefined>;
  /** Whether authentication is enabled, according to local state. */
  readonly accessControl: boolean;
  /** Whether the caller has root privileges, according to local state. */
  mayAdminister(caller: Caller | undefined): boolean;
  authEnable(options?: CallOptions): Promise<void>;
  authDisable(options?: CallOptions): Promise<void>;
  authStatus(
    options?: CallOptions,
  ): Promise<{ readonly enabled: boolean; readonly authRevision: number }>;
  /** @returns a token. @throws `authentication-failed`, `auth-not-enabled`, `too-many-attempts` */
  authenticate(
    request: { readonly name: string; readonly password: string },
    options?: CallOptions,
  ): Promise<string>;
  /** Like `authenticate`, for a token that only `consoleCaller` accepts. @internal */
  consoleLogin(
    request: Parameters<KvAuth['authenticate']>[0],
    options: CallOptions,
  ): Promise<string>;
  /** Ends that login on every member. @internal */
  consoleLogout(token: string, options: CallOptions): Promise<void>;
  /** Like `identify`. Unless `isLocal`, the leader confirms that the login has not ended. @internal */
  consoleCaller(
    token: string,
    options: CallOptions & { readonly isLocal: boolean },
  ): Promise<Caller | undefined>;
  /** What the user's roles grant, according to local state. @internal */
  permissionsOf(user: string): readonly Permission[];
  userAdd(request: UserAddRequest, options?: CallOptions): Promise<void>;
  userGet(name: string, options?: CallOptions): Promise<readonly string[]>;
  userList(options?: CallOptions): Promise<readonly string[]>;
  userDelete(name: string, options?: CallOptions): Promise<void>;
  userChangePassword(
    request: Omit<UserAddRequest, 'noPassword'>,
    options?: CallOptions,
  ): Promise<void>;
  userGrantRole(
    request: { readonly user: string; readonly role: string },
    options?: CallOptions,
  ): Promise<void>;
  userRevokeRole(
    request: { readonly user: string; readonly role: string },
    options?: CallOptions,
  ): Promise<void>;
  roleAdd(name: string, options?: CallOptions): Promise<void>;
  roleGet(name: string, options?: CallOptions): Promise<readonly Permission[]>;
  roleList(options?: CallOptions): Promise<readonly string[]>;
  roleDelete(name: string, options?: CallOptions): Promise<void>;
  /** Grants a permission. Throws `permission-not-given` if `permission` is undefined. */
  roleGrantPermission(
    request: { readonly role: string; readonly permission: Permission | undefined },
    options?: CallOptions,
  ): Promise<void>;
  roleRevokePermission(
    request: { readonly role: string; readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    options?: CallOptions,
  ): Promise<void>;
}

export interface KvCluster {
  memberList(
    options?: CallOptions & { readonly linearizable?: boolean | undefined },
  ): Promise<readonly ClusterMember[]>;
  /**
   * Registers a new member, which then starts with `join`.
   * @throws `invalid-peer-urls`, `peer-urls-exist`
   */
  memberAdd(
    request: { readonly peerUrls: readonly string[]; readonly isLearner: boolean },
    options?: CallOptions,
  ): Promise<MemberAdded>;
  /** @param options `force` skips the check that the other voters have a live majority */
  memberRemove(
    id: bigint,
    options?: CallOptions & { readonly force?: boolean },
  ): Promise<readonly ClusterMember[]>;
  memberUpdate(
    request: { readonly id: bigint; readonly peerUrls: readonly string[] },
    options?: CallOptions,
  ): Promise<readonly ClusterMember[]>;
  memberPromote(id: bigint, options?: CallOptions): Promise<readonly ClusterMember[]>;
}

export interface KvMaintenance {
  status(options?: CallOptions): Promise<KvStatus>;
  alarm(request: AlarmRequest, options?: CallOptions): Promise<readonly Alarm[]>;
  /**
   * Reclaims unused disk space in this member's store, which stays online.
   * @throws `no-space` if the disk cannot hold the temporary copy
   */
  defragment(options?: CallOptions): Promise<void>;
  hash(options?: CallOptions): Promise<number>;
  /** Hashes the store at `revision`; 0 means the latest. @throws `compacted`, `future-revision` */
  hashKv(revision: number, options?: CallOptions): Promise<HashKvResponse>;
  snapshot(options?: CallOptions): Promise<SnapshotStream>;
  /**
   * Transfers leadership.
   * @param options.passOn forwards the request from a follower. Default false, which throws
   *   `not-leader` as etcd does.
   * @throws `not-leader`, `bad-leader-transferee`
   */
  moveLeader(
    target: bigint,
    options?: CallOptions & { readonly passOn?: boolean | undefined },
  ): Promise<void>;
  /**
   * @returns the cluster's version.
   * @throws `invalid-downgrade-version`, `wrong-downgrade-version-format`
   */
  downgrade(
    request: { readonly action: 'validate' | 'enable' | 'cancel'; readonly version: string },
    options?: CallOptions,
  ): Promise<string>;
}

/** Local status and metrics, for applications that embed the service. */
export interface KvLocal {
  header(): HeaderFields;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Whether a member with this `host:port` was added but has not joined yet. */
  isAnnounced(address: string): boolean;
  /** Whether this member counts towards a quorum. A new member does once it has caught up. */
  readonly isVoter: boolean;
  /**
   * Whether this member awaits promotion, and so may serve only the requests allowed on learners.
   */
  readonly isLearner: boolean;
  readonly isLeader: boolean;
  readonly leaderId: bigint;
  /**
   * Calls the listener now and on every leadership change. Returns a function that unsubscribes.
   */
  onLeadership(
    listener: (leadership: {
      readonly isLeader: boolean;
      readonly leaderId: bigint;
      readonly term: number;
    }) => void,
  ): () => void;
  /** Returns the reason why this member cannot serve requests, if any. Used by `/health`. */
  health(options?: {
    readonly serializable?: boolean;
    /** The alarms to ignore, or true to ignore all. Default: none. */
    readonly excludeAlarms?: boolean | readonly AlarmType[] | undefined;
  }): Promise<'healthy' | 'no-leader' | 'no-space' | 'corrupt' | 'read-failed' | 'auth-failed'>;
  /** Counters and sizes for metrics, by name. */
  readonly figures: KvFigures;
  /** Returns statistics for each peer connection. */
  peers(): readonly PeerFigures[];
  /** Publishes this member's client URLs for member lists. Resolves once they are replicated. */
  setClientUrls(urls: readonly string[]): Promise<void>;
  close(): Promise<void>;
}

/** Statistics of the connection to one peer. */
export interface PeerFigures {
  readonly id: bigint;
  readonly connected: boolean;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** The round-trip time of the latest liveness probe. */
  readonly roundTripMs: number | undefined;
}

/** Counters are cumulative since the process started; sizes are current values. */
export interface KvFigures {
  readonly currentRevision: number;
  readonly compactRevision: number;
  readonly keys: number;
  /** Operations applied on this member. A delete counts once, however many keys it removes. */
  readonly puts: number;
  readonly deletions: number;
  readonly dbSizeBytes: number;
  readonly dbSizeInUseBytes: number;
  /** Infinity if there is no quota. */
  readonly dbSizeQuotaBytes: number;
  readonly leases: number;
  readonly leasesGranted: number;
  readonly leasesRevoked: number;
  readonly leasesExpired: number;
  readonly watchStreams: number;
  readonly watches: number;
  readonly slowWatches: number;
  readonly eventsSent: number;
  readonly pendingEvents: number;
  readonly proposalsPending: number;
  /** The applied and commit indexes, which are equal when the member is idle. */
  readonly proposalsApplied: number;
  readonly proposalsCommitted: number;
  /** Proposals not known to have been committed. Excludes commands that were rejected. */
  readonly proposalsFailed: number;
  readonly leaderChanges: number;
  readonly hasLeader: boolean;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
}

/** The key-value service of one member. Created by `openKv`. */
export interface Kv
  extends KvKeys,
    KvLeases,
    KvElections,
    KvAuth,
    KvCluster,
    KvMaintenance,
    KvLocal {
  /** Serves an encoded request of `quorate/store`. @internal */
  storeRequest(request: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}
