/** What operators know of a cluster's members, and may do to them, whatever the cluster is made of. */
import type { TxnRequest } from '../mvcc/request.ts';

/** A member of a cluster, as its operators see it. */
export interface OperatedMember {
  /** As the cluster's other tools write it: hexadecimal for servers, a number for embedded members. */
  readonly id: string;
  /** Empty for one that was announced and has not come yet. */
  readonly name: string;
  /** Where the other members reach it. */
  readonly addresses: readonly string[];
  /** Where clients of etcd's protocol do. */
  readonly clientUrls: readonly string[];
  /** Whether its vote counts, it only follows, or it has not come yet. */
  readonly role: 'voter' | 'learner' | 'announced';
  readonly leader: boolean;
  /** Whether it responded, or is connected to a member that did. */
  readonly reachable: boolean;
  /** Of servers that answer: their release, as etcd's clients know it, and the size of their store. */
  readonly version?: string;
  readonly sizeBytes?: number;
  /** What the member reports as wrong. */
  readonly problems: readonly string[];
}

/** Who belongs to a cluster, and changes of that. */
export interface Operation {
  members(): Promise<readonly OperatedMember[]>;
  /**
   * Announces a member that is to come. Servers let nobody else in. Embedded members join by
   * themselves; one that is announced as a learner stays one.
   * @param address a URL for servers, else `host:port`
   */
  add(address: string, options: { readonly learner: boolean }): Promise<void>;
  remove(id: string): Promise<void>;
  /** Lets a learner vote. */
  promote(id: string): Promise<void>;
  /** Runs an idempotent transaction, for health checks. */
  transact(request: TxnRequest, timeoutMs: number): Promise<unknown>;
  close(): void;
}
