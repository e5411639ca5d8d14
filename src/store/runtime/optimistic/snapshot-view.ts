/**
 * The transactional view on plain etcd. Store operations ("rules") are synchronous, so reading a
 * key that has not been fetched aborts the rule with {@link missing}; the executor fetches it and
 * runs the rule again. What a rule read becomes the compares of its transaction.
 */
import { stringifyJson } from '../../../base/json.ts';
import { compareOf, rangeRequest } from '../../../mvcc/make-request.ts';
import type { Compare, KeyValue, RangeRequest, RangeResponse } from '../../../mvcc/request.ts';
import { type ByteString, toBytes } from '../../../primitives/byte-string.ts';
import { decodeRecord, encodeRecord } from '../../../primitives/records/record-codec.ts';
import type { Lifetime, OptimisticView, ScanOptions } from '../../../primitives/view.ts';

export const missing: unique symbol = Symbol('not fetched');

/** Cached reads at one revision, keyed by request id. */
export class Snapshot {
  /** The revision of all cached reads; 0 until something has been fetched. */
  revision = 0;
  readonly reads = new Map<string, Pick<RangeResponse, 'kvs' | 'count'>>();
}

export interface BufferedWrite {
  /** Undefined for a deletion. */
  readonly value: Uint8Array | undefined;
  readonly lifetime?: Lifetime | undefined;
  readonly end?: ByteString | undefined;
}

/** The last value that this process wrote to a record, which saves a read if it is still current. */
export interface Hint {
  readonly key: ByteString;
  readonly value: Uint8Array;
  readonly modRevision: number;
}

export class SnapshotView implements OptimisticView {
  readonly native = false;
  readonly checksAccess = false;
  readonly nowMs: number;
  /** Reads to fetch before the store operations can finish. */
  readonly wanted = new Map<string, RangeRequest>();
  /**
   * Reads whose result was assumed instead of fetched. The transaction's compares verify them; if
   * there is nothing to write, they must be fetched after all.
   */
  readonly guessed = new Map<string, RangeRequest>();
  /** Reads for the failure branch, so that a conflict costs no extra round trip. */
  readonly refetch = new Map<string, RangeRequest>();
  readonly compares = new Map<string, Compare>();
  readonly writes = new Map<ByteString, BufferedWrite>();
  attached: Uint8Array[] = [];
  readonly #snapshot: Snapshot;
  readonly #hint: Hint | undefined;

  constructor(snapshot: Snapshot, nowMs: number, hint: Hint | undefined) {
    this.#snapshot = snapshot;
    this.nowMs = Math.floor(nowMs);
    this.#hint = hint;
  }

  has(): boolean {
    return true;
  }

  // These three checks do nothing here, because etcd makes them when the transaction commits.
  authorize(): void {}
  requireLease(): void {}
  requireSpace(): void {}

  get(key: ByteString): KeyValue | undefined {
    const [found] = this.#read(`value ${key}`, () => rangeRequest(toBytes(key))).kvs;
    this.#compare(key, 'mod', found?.modRevision ?? 0);
    return found;
  }

  exists(key: ByteString): boolean {
    const known = this.#header(key);
    if (known !== undefined && known.kvs.length === 0) return false;
    this.compares.set(
      `exists ${key}`,
      compareOf(toBytes(key), 'greater', { target: 'create', createRevision: 0 }),
    );
    return true;
  }

  matches(key: ByteString, target: 'create' | 'mod', revision: number): boolean {
    const known = this.#header(key);
    if (known !== undefined && (known.kvs[0]?.[`${target}Revision`] ?? 0) !== revision)
      return false;
    this.#compare(key, target, revision);
    return true;
  }

  scan(
    from: ByteString,
    to: ByteString,
    options: ScanOptions = {},
  ): Pick<RangeResponse, 'kvs' | 'count'> {
    const id = `scan ${stringifyJson([from, to, options])}`;
    return this.#read(id, () => rangeRequest(toBytes(from), { ...options, end: toBytes(to) }));
  }

  prefetch(keys: readonly ByteString[]): void {
    const absent = keys.filter((key) => !this.#snapshot.reads.has(`value ${key}`));
    for (const key of absent) this.wanted.set(`value ${key}`, rangeRequest(toBytes(key)));
    if (absent.length > 0) throw missing;
  }

  /**
   * Adds `bytes` to the request, so that etcd rejects it if a later, larger rewrite would not fit.
   * The padding is the key of a read in the failure branch.
   */
  reserve(key: ByteString, bytes: number): void {
    this.refetch.set('padding', rangeRequest(toBytes(key + ' '.repeat(bytes))));
  }

  put(key: ByteString, value: Uint8Array, lifetime?: Lifetime): void {
    this.writes.set(key, { value, lifetime });
  }

  delete(key: ByteString, end?: ByteString): void {
    this.writes.set(key, { value: undefined, end });
  }

  record(key: ByteString): unknown {
    const { value } = this.writes.get(key) ?? this.#storedRecord(key) ?? {};
    return value && decodeRecord(value).value;
  }

  setRecord(key: ByteString, value: unknown, keepMs?: number): void {
    if (value === undefined) this.delete(key);
    else this.put(key, encodeRecord(value).slice(), { keepMs });
  }

  attach(bytes: Uint8Array): number {
    return this.attached.push(bytes) - 1;
  }

  #storedRecord(key: ByteString): { readonly value: Uint8Array } | undefined {
    const id = `value ${key}`;
    const request = rangeRequest(toBytes(key));
    this.refetch.set(id, request);
    if (this.#hint?.key !== key || this.#snapshot.reads.has(id)) return this.get(key);
    this.guessed.set(id, request);
    this.#compare(key, 'mod', this.#hint.modRevision);
    return this.#hint;
  }

  /** A key's revisions if they were fetched. Otherwise the caller assumes that its condition holds. */
  #header(key: ByteString): Pick<RangeResponse, 'kvs'> | undefined {
    const id = `header ${key}`;
    const request = rangeRequest(toBytes(key), { keysOnly: true });
    const known = this.#snapshot.reads.get(id);
    this.refetch.set(id, request);
    if (known === undefined) this.guessed.set(id, request);
    return known;
  }

  #compare(key: ByteString, target: 'create' | 'mod', revision: number): void {
    const operand =
      target === 'mod' ? { target, modRevision: revision } : { target, createRevision: revision };
    this.compares.set(`${target} ${revision} ${key}`, compareOf(toBytes(key), 'equal', operand));
  }

  #read(id: string, request: () => RangeRequest): Pick<RangeResponse, 'kvs' | 'count'> {
    const known = this.#snapshot.reads.get(id);
    if (known !== undefined) return known;
    this.wanted.set(id, request());
    throw missing;
  }
}
