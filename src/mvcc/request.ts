/**
 * Request and response types of the key-value model. They mirror etcd's v3 API with defaults filled
 * in, so other layers need not know protobuf.
 *
 * Keys and values are bytes. Revisions, versions and counts are integers below 2^53. Lease ids are
 * signed 64-bit bigints, with 0n for none.
 */

/** A key as it is at some revision. */
export interface KeyValue {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

export type SortOrder = 'none' | 'ascend' | 'descend';
export type SortTarget = 'key' | 'version' | 'create' | 'mod' | 'value';

/**
 * An empty `rangeEnd` selects the single key, and one zero byte every key from `key` on. Otherwise
 * `rangeEnd` is the exclusive end.
 */
export interface RangeRequest {
  readonly type: 'range';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** 0: no limit. */
  readonly limit: number;
  /** The revision to read at; ≤ 0 means the latest. */
  readonly revision: number;
  readonly sortOrder: SortOrder;
  readonly sortTarget: SortTarget;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Revision filters: for this field and the next three, 0 means no bound. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
}

export interface RangeResponse {
  readonly type: 'range';
  /** The current revision, not the requested one. */
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: number;
}

export interface PutRequest {
  readonly type: 'put';
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
  readonly prevKv: boolean;
  readonly ignoreValue: boolean;
  readonly ignoreLease: boolean;
}

export interface PutResponse {
  readonly type: 'put';
  readonly revision: number;
  readonly prevKv: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  readonly type: 'delete-range';
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
}

export interface DeleteRangeResponse {
  readonly type: 'delete-range';
  readonly revision: number;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
}

export type CompareResult = 'equal' | 'greater' | 'less' | 'not-equal';

/** The right-hand side of a comparison, which also selects the field to compare. */
export type CompareOperand =
  | { readonly target: 'version'; readonly version: number }
  | { readonly target: 'create'; readonly createRevision: number }
  | { readonly target: 'mod'; readonly modRevision: number }
  | { readonly target: 'value'; readonly value: Uint8Array }
  | { readonly target: 'lease'; readonly lease: bigint };

export interface Compare {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly result: CompareResult;
  readonly operand: CompareOperand;
}

export interface TxnRequest {
  readonly type: 'txn';
  readonly compare: readonly Compare[];
  readonly success: readonly TxnOperation[];
  readonly failure: readonly TxnOperation[];
}

export type TxnOperation = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest;

export interface TxnResponse {
  readonly type: 'txn';
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly TxnOperationResponse[];
}

export type TxnOperationResponse = RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse;

export interface CompactRequest {
  readonly type: 'compact';
  readonly revision: number;
}

/** The proposer chooses the id, which is never 0n. */
export interface LeaseGrantRequest {
  readonly type: 'lease-grant';
  readonly id: bigint;
  readonly ttlSeconds: number;
}

export interface LeaseRevokeRequest {
  readonly type: 'lease-revoke';
  readonly id: bigint;
}

export interface LeaseRevokeResponse {
  readonly type: 'lease-revoke';
  readonly revision: number;
  /** Whether the lease still has keys, and must be revoked again. */
  readonly remaining: boolean;
}

/** A change of a key: a put, or a deletion, whose `kv` has only key and modRevision. */
export interface KeyEvent {
  readonly type: 'put' | 'delete';
  readonly kv: KeyValue;
  /** The key's previous state; undefined if the key is new, or that state was compacted. */
  readonly prevKv: KeyValue | undefined;
}

/** The events of one revision, in order: an array, or a lazy reader. */
export interface KeyEvents extends Iterable<KeyEvent> {
  readonly length: number;
  at(index: number): KeyEvent | undefined;
}

/** A put or a deletion that the caller has already checked. */
export type KeyChange =
  | {
      readonly key: Uint8Array;
      readonly value: Uint8Array;
      readonly lease: bigint;
      /**
       * The creation revision of a new key, if an earlier revision was reserved for it with
       * `skipRevision`.
       */
      readonly createRevision?: number;
    }
  | { readonly key: Uint8Array; readonly value: undefined; readonly rangeEnd: Uint8Array };
