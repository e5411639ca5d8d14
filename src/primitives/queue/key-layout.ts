/**
 * Queue items as ordinary keys, for plain etcd and for clusters shared with release 0.2. The stored
 * layout must stay compatible.
 *
 * An item's key starts with its due time, so key order is start order. A claim rewrites the item and
 * puts a worker key on the session lease at the same revision; it is valid while that key exists.
 */
import { latin1 } from '../../base/latin1.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, endOf, toBytes } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import { decodeRecord, encodeRecord } from '../records/record-codec.ts';
import type { OptimisticView } from '../view.ts';
import {
  type ClaimRef,
  type ClaimRequest,
  type Grant,
  type Item,
  noteCrash,
  policyShape,
  type QueueLayout,
  type RetryPolicy,
} from './lifecycle.ts';

export interface KeyItem extends Item {
  readonly key: ByteString;
  /** The last segment of the item's key: the due time and a unique suffix. */
  readonly place: ByteString;
  readonly body: Uint8Array;
  /**
   * The retry policy, stored while the item is claimed. If no worker key exists, the worker
   * crashed.
   */
  readonly running: RetryPolicy | undefined;
  workerKey?: ByteString;
}

const dueDigits = 15;
/** etcd allows 128 operations in a transaction, and a claim takes two. */
const claimsMax = 48;
const errorLengthMax = 1_000;
/**
 * Space reserved for the error text, at six bytes per escaped character, and for a claim's other
 * operations.
 */
const headerBytesMax = 7 * errorLengthMax;
const largeBodyBytes = 32 * 1024;

/**
 * The key suffix (`place`) of an item that is due at `dueMs`. An item's first place is also its id.
 */
export function placeAt(dueMs: number, unique: string): string {
  return `${String(Math.ceil(dueMs)).padStart(dueDigits, '0')}-${unique}`;
}

export function dueMsOf(place: string): number {
  return Number(place.slice(0, dueDigits)) || 0;
}

export function lastSegment(key: ByteString): ByteString {
  return key.slice(key.lastIndexOf('/') + 1);
}

export function parseItem(stored: KeyValue): KeyItem {
  const key = latin1(stored.key);
  const place = lastSegment(key);
  const { value, body = stored.value } = decodeRecord(stored.value);
  const { pushedId, attempts, crashes, error, running } = Object(value) as Record<string, unknown>;
  return {
    id: typeof pushedId === 'string' ? pushedId : place,
    key,
    place,
    body,
    attempts: Number.isSafeInteger(attempts) ? (attempts as number) : 0,
    crashes: Number.isSafeInteger(crashes) ? (crashes as number) : undefined,
    error: typeof error === 'string' ? error : undefined,
    running: policyShape(running) ? running : undefined,
  };
}

/**
 * A tag that matches a worker key to the item it claims: the item's place, and their shared
 * revision.
 */
export function claimTag(place: ByteString, { modRevision }: KeyValue): string {
  return `${modRevision}/${place}`;
}

export class KeyLayout implements QueueLayout<KeyItem> {
  /** After a claim: when the first item, and the first unclaimed item that remains, are due. */
  firstDueMs: number | undefined;
  nextDueMs: number | undefined;
  readonly view: OptimisticView;
  readonly #prefix: ByteString;
  #candidates: KeyValue[] | undefined;
  #workerKeys = new Set<ByteString>();

  constructor(view: OptimisticView, queue: ByteString) {
    this.view = view;
    this.#prefix = `${queuePrefix}${queue}/`;
  }

  insert(id: ByteString, body: Uint8Array): void {
    const key = `${this.#prefix}waiting/${id}`;
    // Reject a payload that only just fits: a claim rewrites it with a larger header, which would
    // fail.
    if (body.length > largeBodyBytes) this.view.reserve(key, headerBytesMax + 8 * key.length);
    this.view.put(key, encodeRecord({ attempts: 0 }, body));
  }

  next(request: ClaimRequest): KeyItem | undefined {
    this.#candidates ??= this.#findCandidates(request);
    const candidate = this.#candidates.shift();
    if (candidate === undefined) return undefined;
    const item = parseItem(this.view.get(latin1(candidate.key))!);
    if (item.running !== undefined) noteCrash(item);
    return item;
  }

  sizeOf(item: KeyItem): number {
    return item.body.length;
  }

  start(item: KeyItem, { lease, policy }: ClaimRequest): Grant {
    // Use the lowest free number. Reusing keys leaves fewer deleted ones, which slow down etcd's
    // scans.
    let key: ByteString;
    let number = 0;
    do key = `${this.#prefix}worker/${lease}-${number++}`;
    while (this.#workerKeys.has(key) || !this.view.matches(key, 'create', 0));
    this.#workerKeys.add(key);
    this.view.put(key, toBytes(item.place), { lease });
    this.#store(item, item.key, policy);
    const blob = this.view.attach(item.body);
    const details = { attempt: item.attempts, blob, leftMs: policy.visibilityMs };
    return { id: item.id, key, token: 0, place: item.place, details };
  }

  claimed({ key: workerKey, token, place }: ClaimRef): KeyItem | undefined {
    // A claim from a native store has no worker key. One arrives here if a cluster without native
    // commands has replaced that store.
    if (workerKey === undefined) return undefined;
    const stored = this.view.get(`${this.#prefix}waiting/${place}`);
    if (!this.view.matches(workerKey, 'create', token)) return undefined;
    if (stored?.modRevision === token) return { ...parseItem(stored), workerKey };
    this.view.delete(workerKey);
    return undefined;
  }

  requeueInTurn(item: KeyItem, delayMs: number): void {
    if (delayMs === 0 && item.workerKey !== undefined) return this.#store(item, item.key);
    const place = placeAt(this.view.nowMs + delayMs, item.place.slice(dueDigits + 1));
    this.#store(item, `${this.#prefix}waiting/${place}`);
  }

  complete(item: KeyItem): void {
    this.remove(item);
  }

  fail(item: KeyItem): void {
    this.#store(item, `${this.#prefix}failed/${item.id}`);
  }

  failed(id: ByteString): KeyItem | undefined {
    const stored = this.view.get(`${this.#prefix}failed/${id}`);
    return stored && parseItem(stored);
  }

  remove({ key, workerKey }: KeyItem): void {
    this.view.delete(key);
    if (workerKey !== undefined) this.view.delete(workerKey);
  }

  #store(item: KeyItem, key: ByteString, running?: RetryPolicy): void {
    const { id: pushedId, attempts, crashes } = item;
    const error = item.error?.slice(0, errorLengthMax);
    this.remove(item);
    this.view.put(key, encodeRecord({ attempts, error, pushedId, crashes, running }, item.body));
  }

  /** The first due, unclaimed items. Only their payloads are fetched. */
  #findCandidates({ max, fromMs = 0 }: ClaimRequest): KeyValue[] {
    const view = this.view;
    const workers = view.scan(`${this.#prefix}worker/`, endOf(`${this.#prefix}worker/`)).kvs;
    this.#workerKeys = new Set(workers.map(({ key }) => latin1(key)));
    const claims = new Set(workers.map((worker) => claimTag(latin1(worker.value), worker)));
    const waiting = `${this.#prefix}waiting/`;
    const wanted = Math.min(max, claimsMax);
    const options = { limit: workers.length + wanted + 1, keysOnly: true };
    const { kvs } = view.scan(waiting + placeAt(fromMs, ''), endOf(waiting), options);
    const placeOf = ({ key }: KeyValue): ByteString => latin1(key, waiting.length);
    const free = kvs.filter((item) => !claims.has(claimTag(placeOf(item), item)));
    const due = free.filter((item) => dueMsOf(placeOf(item)) <= view.nowMs).slice(0, wanted);
    const rest = free[due.length];
    this.firstDueMs = kvs[0] && dueMsOf(placeOf(kvs[0]));
    this.nextDueMs = rest && dueMsOf(placeOf(rest));
    view.prefetch(due.map(({ key }) => latin1(key)));
    return due;
  }
}
