/**
 * Request builders for in-process callers. Strings are encoded as UTF-8, and omitted fields get
 * etcd's defaults.
 */
import { prefixEnd } from '../base/compare-bytes.ts';
import type {
  Compare,
  CompareOperand,
  CompareResult,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnOperation,
  TxnRequest,
} from './request.ts';

const nothing = new Uint8Array(0);
const encoder = new TextEncoder();

/** A key or a value. */
export type Bytes = string | Uint8Array;

/** Extends a request from one key to a range or a prefix. */
export interface KeysOption {
  /** The exclusive end of the range. A single zero byte means no upper bound. Default: none. */
  readonly end?: Bytes;
  /** Selects all keys that start with the key. Default false. */
  readonly prefix?: boolean;
}

/**
 * Builds a request that reads a key or a range.
 *
 * @example
 * ```ts
 * import { openServer, rangeRequest, readServerSettings } from 'quorate/server';
 *
 * const { kv } = await openServer(await readServerSettings([]));
 * const { kvs } = await kv.range(rangeRequest('jobs/', { prefix: true, limit: 10 }));
 * ```
 */
export function rangeRequest(
  key: Bytes,
  options: Partial<Omit<RangeRequest, 'type' | 'key' | 'rangeEnd'>> & KeysOption = {},
): RangeRequest {
  const { end, prefix, ...fields } = options;
  return {
    type: 'range',
    ...keysOf(key, { end, prefix }),
    limit: 0,
    revision: 0,
    sortOrder: 'none',
    sortTarget: 'key',
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
    ...fields,
  };
}

/** Builds a request that writes a key. */
export function putRequest(
  key: Bytes,
  value: Bytes,
  options: Partial<Omit<PutRequest, 'type' | 'key' | 'value'>> = {},
): PutRequest {
  return {
    type: 'put',
    key: bytesOf(key),
    value: bytesOf(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...options,
  };
}

/** Builds a request that deletes a key or a range. */
export function deleteRequest(
  key: Bytes,
  options: KeysOption & { readonly prevKv?: boolean } = {},
): DeleteRangeRequest {
  const { prevKv = false, ...keys } = options;
  return { type: 'delete-range', ...keysOf(key, keys), prevKv };
}

/**
 * Builds a transaction condition on a key, or on every key of a range.
 *
 * @param operand the field and the value to compare, such as `{ target: 'mod', modRevision: 7 }`; a
 *   missing key has revision 0
 */
export function compareOf(
  key: Bytes,
  result: CompareResult,
  operand: CompareOperand,
  keys: KeysOption = {},
): Compare {
  return { ...keysOf(key, keys), result, operand };
}

/**
 * Builds an atomic transaction that runs `success` if all conditions hold, or else `failure`.
 *
 * @example
 * ```ts
 * import { compareOf, putRequest, txnRequest } from 'quorate/server';
 *
 * const absent = compareOf('owner', 'equal', { target: 'create', createRevision: 0 });
 * const take = txnRequest([absent], [putRequest('owner', 'me')]);
 * ```
 */
export function txnRequest(
  compare: readonly Compare[],
  success: readonly TxnOperation[],
  failure: readonly TxnOperation[] = [],
): TxnRequest {
  return { type: 'txn', compare, success, failure };
}

function keysOf(
  first: Bytes,
  { end, prefix }: { [Name in keyof KeysOption]?: KeysOption[Name] | undefined },
) {
  const key = bytesOf(first);
  if (end !== undefined) return { key, rangeEnd: bytesOf(end) };
  // A prefix of only 0xff bytes has no successor, so the range has no upper bound.
  return { key, rangeEnd: prefix === true ? (prefixEnd(key) ?? Uint8Array.of(0)) : nothing };
}

function bytesOf(given: Bytes): Uint8Array {
  return typeof given === 'string' ? encoder.encode(given) : given;
}
