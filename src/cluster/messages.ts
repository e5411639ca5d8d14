/**
 * The JSON requests with which replicas coordinate their roles. The coordinator polls members for
 * reports. Every other request may be sent to any member, which forwards it to the coordinator.
 */
import { QuorateError } from '../base/errors.ts';
import { oldestPeerRelease } from '../base/features.ts';
import { joinBytes } from '../base/join-bytes.ts';
import { parseJson } from '../base/json.ts';
import { encodeJson } from '../base/json-bytes.ts';
import { olderReleaseError } from '../base/minimum-level.ts';
import type { GroupId } from '../engine/ids.ts';
import type { ArchivedGroup } from '../member/archive/archive.ts';
import type { DiskFault, ManagedStatus, ReplicaProcess } from '../member/cluster/manager.ts';
import { operatorRequestKinds } from '../member/cluster/operator-calls.ts';
import type { MemberId } from '../raft/entry.ts';
import type { Grant } from './lease/lease.ts';
import type { Endpoint } from './record/record.ts';
import type { Place } from './roles/plan.ts';

/**
 * The request that a non-member replica sends periodically, to offer to join or to stay a client.
 */
export interface Application extends Place {
  readonly type: 'apply';
  readonly process?: ReplicaProcess | undefined;
  /** Random, and new for each attempt to join. */
  readonly id: string;
  /** The preferred name, and the one to use if that is taken. */
  readonly names: readonly [string, string];
  /** `always` for a replica that cannot be a client. */
  readonly joins: 'never' | 'if-needed' | 'always';
  /** Set while it is joining, to keep this name reserved for it. */
  readonly joinsAs?: string | undefined;
  /** Its former member, which cannot write and should be removed. */
  readonly abandons?: MemberId | undefined;
  /** It has yet to be ready, and will be on probation. */
  readonly isNew?: boolean | undefined;
  /** As in {@link Report}, because it may be promoted. */
  readonly keyIds?: readonly string[] | undefined;
  /** As in {@link Report}. */
  readonly isBucketFailing?: true;
  /** The release levels that it supports. */
  readonly releases: readonly string[];
  /** As in {@link Report}. */
  readonly rollbackWindowMs?: number | undefined;
}

export type CoordinatorRequest =
  | Application
  /** `member` has stopped for good. */
  | { readonly type: 'withdraw'; readonly id: string; readonly member?: MemberId }
  /** A member asks whether it is ready, or may leave. `id` is new for each wait. */
  | { readonly type: 'ask'; readonly id: string }
  | { readonly type: 'status' }
  /** An operator ends the rollback window, and repeats this until the status says so. */
  | { readonly type: 'finalize' }
  /** A member asks for its share of the lease, which should cover sessions of this length. */
  | { readonly type: 'lease'; readonly sessionTtlMs: number };

/** Asks for an upload. A caller that repeats its request passes the ticket that it got. */
export interface FlushRequest {
  readonly type: 'flush';
  /** A worker asks for it, not `flush()`, so it may share a later upload. */
  readonly canWait?: true | undefined;
  readonly ticket?: string | undefined;
}

export interface FlushProgress {
  /** Absent once the upload is complete. */
  readonly ticket?: string | undefined;
  /** Why the upload is not making progress, if that is known. */
  readonly failure?: string | undefined;
  readonly lacksBucket?: boolean;
}

/** A member that cannot use its bucket reads and swaps the record through another one. */
export type RecordRequest =
  | { readonly type: 'get-record' }
  | { readonly type: 'swap-record'; readonly text: string; readonly expected?: string | undefined };

/** Asks whether the member's bucket has the object that a starting replica has written. */
export interface BucketQuestion {
  readonly type: 'look';
  /** Absent if the replica may not write. */
  readonly id?: string | undefined;
  readonly isForwarded?: boolean;
}

export interface BucketSighting {
  /** Absent if no member could look. */
  readonly isSeen?: boolean | undefined;
  /** The latest record that the member has read. */
  readonly last?: { readonly storeId: string; readonly epoch: number } | undefined;
  readonly lacksBucket?: boolean;
}

/** Whether a member can append to its log. */
export interface Blockage {
  /** Its log takes no entry, not even the one that would take its vote: it has no room, or hangs. */
  readonly isLogBlocked?: true;
  /** Its disk does not respond. */
  readonly hang?: 'brief' | 'lasting';
}

/** What the coordinator tells the members with each poll, including its own blockage. */
export interface News extends Blockage {
  /** Names the members whose disks hang, for every member's health check. */
  readonly diskFault?: DiskFault | undefined;
  /** For every member's health check. */
  readonly backupProblem?: string | undefined;
  /** The key that it uploads with, for a member that steps in. Empty for none, absent if undecided. */
  readonly uploadKeyId?: string | undefined;
}

export type RolesRequest =
  | BucketQuestion
  | ((CoordinatorRequest | FlushRequest) & { readonly isForwarded?: boolean })
  | RecordRequest
  | { readonly type: 'position' }
  /**
   * `confirm` is the revision of an assignment of voters. The member reports which of the groups
   * that it leads have adopted it. With `provesDisk`, it answers only after a write.
   */
  | ({
      readonly type: 'report';
      readonly confirm?: number | undefined;
      readonly provesDisk?: true;
    } & News);

/** A member's own state. */
export interface Report extends Place, Blockage {
  readonly process?: ReplicaProcess | undefined;
  /** The revision of the assignment that it has applied. */
  readonly revision: number;
  readonly confirmed: readonly GroupId[];
  readonly isCaughtUp: boolean;
  readonly isFaulty: boolean;
  /** A group of its store is quarantined. */
  readonly hasDiverged?: true;
  /**
   * It cannot become a client: its application uses the member directly (`openMember`), or it has a
   * fault and `repair: false`.
   */
  readonly mustStay: boolean;
  /** `urgent` once it can no longer wait for a successor to catch up. */
  readonly leaving: 'no' | 'yes' | 'urgent';
  /** It is closing, and should give its vote away while it drains. */
  readonly isRetiring?: boolean | undefined;
  /** It is on probation. */
  readonly isNew?: boolean | undefined;
  /** It wants automatic recovery. */
  readonly recovers?: boolean | undefined;
  /** Its option of that name, and its wall clock. */
  readonly rollbackWindowMs?: number | undefined;
  readonly wallMs?: number | undefined;
  /** The space on its disk. Only the member of a store reports it. */
  readonly disk?: 'full' | 'tight' | 'roomy' | undefined;
  /** Identifies its encryption keys. Null until it has derived them. */
  readonly keyIds?: readonly string[] | null | undefined;
  /** Its latest request to the bucket has failed, or none has ended. */
  readonly isBucketFailing?: true;
}

/** A member's log position. An operator's restore uses it to find the most up-to-date survivor. */
export interface Position {
  /** Each group's applied entry, and the last entry of each term after it. */
  readonly groups: readonly (ArchivedGroup & {
    readonly term: number;
    readonly tail: readonly { readonly index: number; readonly term: number }[];
  })[];
  /** Whether every group is open and intact, so that the member can be backed up. */
  readonly isComplete: boolean;
  readonly hasQuorum: boolean;
}

/** The coordinator's response to a replica's request about roles. */
export interface Verdict {
  readonly clusterId: number;
  /** The members that clients should use. */
  readonly endpoints: readonly Endpoint[];
  /** Absent while some member lacks the `cluster` option. Every member then votes. */
  readonly status?: ManagedStatus | undefined;
  /** The name under which the applicant should join. */
  readonly admittedAs?: string | undefined;
  /** Why the cluster could not survive the loss of a replica yet. Absent if it could. */
  readonly pending?: string | undefined;
  /** The bucket has no backup of the store yet, so not even a client may use it. */
  readonly lacksBackup?: boolean | undefined;
  /** Whether the member that the applicant abandons has been removed. */
  readonly hasRemoved?: boolean | undefined;
  /** The leaving members that don't vote, and are about to be removed. */
  readonly released?: readonly MemberId[];
  /**
   * Whether leaving members should stop and keep their votes: the whole cluster is shutting down,
   * and its data stays on their volumes.
   */
  readonly mayStop?: boolean;
  /** The size of the coordinator's copy of the store. */
  readonly storeBytes?: number | undefined;
  /** What the coordinator's application runs. */
  readonly kind?: 'store' | 'machines' | undefined;
  /** In response to `lease`. Absent if the coordinator doesn't hold the lease. */
  readonly grant?: Grant | undefined;
}

export function encodeRequest(request: RolesRequest): Uint8Array {
  return joinBytes([Uint8Array.of(operatorRequestKinds.roles), encodeJson(request)]);
}

const textCharactersMax = 256;

/** @throws QuorateError `malformed-message`, or `version-mismatch` for an applicant that is too old */
export function decodeRequest(bytes: Uint8Array): RolesRequest {
  const request = decodeMessage<RolesRequest>(bytes);
  const isText = (value: unknown) => typeof value === 'string' && value.length <= textCharactersMax;
  switch (request.type) {
    case 'report':
    case 'position':
    case 'status':
    case 'finalize':
    case 'get-record':
      return request;
    case 'look':
      if (/^[0-9a-f]{0,64}$/.test(request.id ?? '')) return request;
      break;
    case 'lease':
      if (Number.isFinite(request.sessionTtlMs)) return request;
      break;
    case 'flush':
      if (isText(request.ticket ?? '')) return request;
      break;
    case 'swap-record':
      if (typeof request.text === 'string' && isText(request.expected ?? '')) return request;
      break;
    case 'ask':
    case 'withdraw':
      if (isText(request.id)) return request;
      break;
    case 'apply': {
      const { id, zone, host, names } = request;
      if (!Array.isArray(request.releases ?? [])) break;
      if (!Number.isSafeInteger(request.abandons ?? 0)) break;
      if (![id, zone, host, names?.[0], names?.[1], request.joinsAs ?? ''].every(isText)) break;
      if (!request.releases?.includes(oldestPeerRelease)) throw olderReleaseError('the replica');
      return request;
    }
  }
  throw new QuorateError('malformed-message', 'a request about roles is missing required fields');
}

/** @throws QuorateError `malformed-message` */
export function decodeMessage<Message>(bytes: Uint8Array): Message {
  try {
    return Object(parseJson(new TextDecoder().decode(bytes)));
  } catch (cause) {
    throw new QuorateError('malformed-message', 'a message about roles is not JSON', { cause });
  }
}
