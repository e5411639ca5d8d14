/**
 * Removes expired keys, and finds those that are still stored. A backlog takes many log entries to remove.
 * Meanwhile, a call that meets an expired key has that one removed first, so that reads, conditions and
 * watches always agree. `kv/store/expired-reads.ts` does that for reads.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { latin1 } from '../../base/latin1.ts';
import type { Model } from '../../mvcc/model.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { type ByteString, toBytes } from '../byte-string.ts';
import { firstEndMs, isExpired, keyOfTimer, removeExpired } from '../key-expiry.ts';
import type { NativeView } from '../view.ts';

/** From a key up to but excluding `to`. Undefined is no end. */
export type KeySpan = readonly [from: ByteString, to: ByteString | undefined];

/** A range with more keys is checked from the due timers instead. */
const scannedKeysMax = 256;
const timersAtOnce = 1_000;
/** A list of keys for the log ends with the key that exceeds this. */
const listBytes = 256 * 1024;
const lateRevisionsMax = 16_384;
/** How far back a key's history is searched for its removal. */
const changesMax = 16;

export class ExpiredKeys {
  readonly #view: NativeView;
  readonly #model: Model;
  /** The revision at which the current backlog began. Like the next field, it is not replicated. */
  #overdueSince: number | undefined;
  /** The revisions that removed keys during a backlog, each with the revision at which that began. */
  readonly #late = new Map<number, number>();

  constructor(view: NativeView, model: Model) {
    this.#view = view;
    this.#model = model;
  }

  /** Whether any key may have expired by then. It is cheap. */
  mayExist(nowMs: number): boolean {
    const endMs = firstEndMs(this.#view);
    return endMs !== undefined && endMs <= nowMs;
  }

  has(key: ByteString, nowMs: number): boolean {
    return isExpired(this.#view, key, nowMs);
  }

  /** Yields the keys of a range that may have expired, a bounded search at a time. Commands may apply in between. */
  *candidatesIn([from, to]: KeySpan, nowMs: number): Generator<ByteString[], void> {
    const view = this.#view;
    const few = this.#model.keys(toBytes(from), toBytes(to ?? '\0'), scannedKeysMax + 1);
    if (few.length <= scannedKeysMax) return yield few.map((key) => latin1(key));
    // Timers move only from the first set to the second, so none is missed.
    for (const timers of [view.timers, view.keyTimers])
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = timers.page(after, timersAtOnce, nowMs);
        after = page.next;
        yield page.timers
          .flatMap((timer) => keyOfTimer(view, timer) ?? [])
          .filter((key) => key >= from && (to === undefined || key < to));
      }
  }

  /** Applies the list of {@link encodeKeys}. */
  remove(list: Uint8Array): void {
    const keys: ByteString[] = [];
    for (const reader = new ByteReader(list); reader.remaining > 0;)
      keys.push(latin1(reader.bytes()));
    removeExpired(this.#view, keys);
  }

  /** Call it before and after each entry, with the logged time. */
  observe(loggedMs: number): void {
    if (this.mayExist(loggedMs)) this.#overdueSince ??= this.#model.revision;
    else this.#overdueSince = undefined;
  }

  /** Call it after a revision that has only removed expired keys. */
  removed(): void {
    if (this.#overdueSince === undefined) return;
    if (this.#late.size >= lateRevisionsMax) this.#late.delete(this.#late.keys().next().value!);
    this.#late.set(this.#model.revision, this.#overdueSince);
  }

  /** Whether a key that was read at an earlier revision was only waiting for its removal then. */
  wasOverdue({ key, modRevision }: KeyValue, revision: number): boolean {
    if (this.#late.size === 0 || revision <= modRevision) return false;
    const { changes } = this.#model.keyHistory({ key, before: 0, changesMax });
    const next = changes[changes.findIndex(({ kv }) => kv.modRevision === modRevision) - 1];
    return next?.deleted === true && (this.#late.get(next.kv.modRevision) ?? Infinity) <= revision;
  }

  reset(): void {
    this.#overdueSince = undefined;
    this.#late.clear();
  }
}

/** The first of the keys, as the batch of an `expire` entry. */
export function encodeKeys(keys: readonly ByteString[]): Uint8Array {
  const writer = new ByteWriter();
  let bytes = 0;
  for (const key of keys) {
    writer.bytes(toBytes(key));
    bytes += key.length;
    if (bytes > listBytes) break;
  }
  return writer.finish();
}
