/** The membership operations common to servers and embedded members. */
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
  remove(id: string): Promise<void>;
  /** Promotes a learner to a voter. */
  promote(id: string): Promise<void>;
  /** Runs an idempotent transaction, for health checks. */
  transact(request: TxnRequest, timeoutMs: number): Promise<unknown>;
  close(): void;
}
