/** The membership operations common to servers and embedded members. */
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { TxnRequest } from '../mvcc/request.ts';

/** The status of a cluster member. */
export interface OperatedMember {
  /** The member id: hexadecimal for servers, decimal for embedded members. */
  readonly id: string;
  /** Empty if the member was added but has not started yet. */
  readonly name: string;
  /** The member's peer addresses. */
  readonly addresses: readonly string[];
  /** The URLs on which it serves etcd clients. */
  readonly clientUrls: readonly string[];
  /** A `learner` replicates but does not vote. An `announced` member has not joined yet. */
  readonly role: 'voter' | 'learner' | 'announced';
  readonly leader: boolean;
  /** Whether it responded, or is connected to a member that did. */
  readonly reachable: boolean;
  /**
   * The etcd version that the server reports. Like the store size, set only for reachable servers.
   */
  readonly version?: string;
  readonly sizeBytes?: number;
  /** The problems that the member reports. */
  readonly problems: readonly string[];
}

/** Lists and changes the members of a cluster. */
export interface Operation {
  members(): Promise<readonly OperatedMember[]>;
  /**
   * Registers a new member. Servers admit only registered members. Embedded members can join
   * without this call; one that is registered as a learner is not promoted automatically.
   * @param address a URL for servers, else `host:port`
   */
  add(address: string, options: { readonly learner: boolean }): Promise<void>;
  /**
   * Permanently removes a member, unless the other voters would have no live majority.
   * @param member its name, or its id in decimal or hexadecimal
   * @param options `force` skips the majority check. etcd itself ignores it.
   * @throws QuorateError `ambiguous-member`; `unsafe-change`, or `unhealthy-cluster` from a server
   */
  remove(member: string, options?: { readonly force?: boolean }): Promise<void>;
  /** Promotes a learner, given by name or id, to a voter. */
  promote(member: string): Promise<void>;
  /**
   * Ends the rollback window of an upgrade, permanently. Only members with `cluster` have one.
   * @throws QuorateError `version-mismatch` while a replica runs an older release
   */
  finalizeRelease(): Promise<void>;
  /** The roles and backup of a cluster that manages its own membership, if it has a leader. */
  managed?(): Promise<ManagedStatus | undefined>;
  /** Runs an idempotent transaction, for health checks. */
  transact(request: TxnRequest, timeoutMs: number): Promise<unknown>;
  close(): void;
}
