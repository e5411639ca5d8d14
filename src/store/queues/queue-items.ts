/**
 * How a queue lies in the store. An item's key has the time at which it is due, so that the order of
 * the keys is the order of the work; its value is a line of JSON about it, and then what was pushed.
 *
 * Each worker has a key of its own, which hangs on the session of its process. To take an item it
 * writes both at once: an item is taken as long as there is a worker's key of the same revision. If the
 * process goes, its keys do, and the items are there for others.
 */

import { joinBytes } from '../../base/join-bytes.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { keyText, namedKey, strictText } from '../key-layout.ts';
import { jsonBytes } from '../keys/formats.ts';

/** What is known of an item beside what was pushed. */
export interface ItemFacts {
  /** The id that `push` returned, once a retry has moved the item to another key. */
  readonly pushedId?: string;
  /** How often somebody has begun to work on it. */
  readonly attempts: number;
  /** Why the last attempt failed. */
  readonly error?: string;
}

/** An item as it is stored. */
export interface StoredItem extends ItemFacts {
  /** Unique in its queue, and ordered by when the item is due. */
  readonly id: string;
  readonly pushedId: string;
  readonly body: Uint8Array;
  readonly revision: number;
}

const lineEnd = 10;
const idDigits = 15;

/** The keys of one queue. */
export class QueueKeys {
  readonly waiting: string;
  readonly workers: string;
  readonly failed: string;
  readonly all: string;

  constructor(name: string) {
    this.all = `${namedKey('queue', name)}/`;
    this.waiting = `${this.all}waiting/`;
    this.workers = `${this.all}worker/`;
    this.failed = `${this.all}failed/`;
  }
}

/** An id for an item that is due then; `unique` tells apart those of one moment. */
export function itemId(dueMs: number, unique: string): string {
  return `${String(Math.ceil(dueMs)).padStart(idDigits, '0')}-${unique}`;
}

/** When an item is due. */
export function dueMsOf(id: string): number {
  return Number(id.slice(0, idDigits));
}

export function itemBytes(facts: ItemFacts, body: Uint8Array): Uint8Array {
  return joinBytes([jsonBytes(facts), Uint8Array.of(lineEnd), body]);
}

export function storedItem({ key, value, modRevision }: KeyValue): StoredItem {
  const at = value.indexOf(lineEnd);
  const facts = JSON.parse(strictText(value.subarray(0, at))) as ItemFacts;
  const id = keyText(key).split('/').at(-1)!;
  return { pushedId: id, ...facts, id, body: value.subarray(at + 1), revision: modRevision };
}
