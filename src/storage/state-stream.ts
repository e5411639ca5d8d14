/**
 * Serializes and restores a store for snapshots: length-prefixed keys and values, chunked without
 * regard to entry boundaries. A key length of zero marks the end.
 */
import { ByteReader, ByteWriter, numberBytes } from '../base/binary.ts';
import { QuorateError } from '../base/errors.ts';
import type { Done } from '../ports/callbacks.ts';
import { type StoreSnapshot, storeKeyBytesMax } from '../ports/store.ts';
import type { LayeredStore } from './layered-store.ts';

/** The target size of a chunk passed to the engine. */
const chunkBytes = 128 * 2 ** 10;
/** Small entries end a chunk sooner. Each chunk is read, and later restored, without yielding. */
const chunkEntriesMax = 512;

/** The maximum size of a key or value, used to detect a corrupt length. */
const fieldBytesMax = 2 ** 30;

/**
 * Streams a snapshot of the current state in chunks of at most 256 KiB. The caller must exhaust the
 * iterator or call `return()` to release the snapshot.
 */
export function streamState(store: LayeredStore): Iterator<Uint8Array, void> {
  return chunksOf(store.snapshot());
}

function* chunksOf(snapshot: StoreSnapshot): Generator<Uint8Array, void> {
  try {
    let writer = new ByteWriter(chunkBytes + 4096);
    let length = 0;
    let entries = 0;
    const take = (): Uint8Array => {
      const chunk = writer.finish();
      // The next chunk probably has a similar size.
      writer = new ByteWriter(Math.min(length, chunkBytes) + 4096);
      length = 0;
      entries = 0;
      return chunk;
    };
    for (const { key, value } of snapshot.range({})) {
      if (entries === chunkEntriesMax) yield take();
      entries++;
      for (const field of [key, value]) {
        writer.number(field.length);
        length += numberBytes(field.length);
        for (let from = 0; from < field.length; ) {
          const chunk = field.subarray(from, from + chunkBytes);
          writer.raw(chunk);
          length += chunk.length;
          from += chunk.length;
          if (length >= chunkBytes) yield take();
        }
      }
    }
    yield writer.number(0).finish();
  } finally {
    snapshot.close();
  }
}

/** Replaces a store's contents with a streamed state, as the engine's `MachineRestore`. */
export class StateRestore {
  readonly #store: LayeredStore;
  /** Received bytes that do not yet form a complete entry. */
  #rest = new Uint8Array(0);
  #ended = false;

  constructor(store: LayeredStore) {
    this.#store = store;
    store.beginRestore();
  }

  /** @throws QuorateError `snapshot-damaged` */
  chunk(bytes: Uint8Array): void {
    const all = new Uint8Array(this.#rest.length + bytes.length);
    all.set(this.#rest);
    all.set(bytes, this.#rest.length);
    let at = 0;
    for (;;) {
      const taken = this.#entry(all, at);
      if (taken === 0) break;
      at += taken;
    }
    this.#rest = all.subarray(at);
  }

  drain(done: Done): void {
    this.#store.drain(done);
  }

  /** @throws QuorateError `snapshot-damaged` */
  finish(): void {
    if (!this.#ended) throw damaged('unexpected end of data');
    this.#store.endRestore();
  }

  /** Restores one entry. Returns the number of bytes consumed, or 0 if it is incomplete. */
  #entry(all: Uint8Array, from: number): number {
    if (this.#ended) {
      if (from < all.length) throw damaged('unexpected data after the end marker');
      return 0;
    }
    const key = fieldAt(all, from);
    if (key === undefined) return 0;
    if (key.bytes.length === 0) {
      this.#ended = true;
      return key.taken;
    }
    const value = fieldAt(all, from + key.taken);
    if (value === undefined) return 0;
    if (key.bytes[0] === 0 || key.bytes.length > storeKeyBytesMax)
      throw damaged('it contains an invalid key');
    // `all` is a private copy, so the entries can share it until they are written.
    this.#store.put(key.bytes, value.bytes);
    return key.taken + value.taken;
  }
}

/** Reads a length-prefixed field, or returns undefined if it is incomplete. */
function fieldAt(
  all: Uint8Array,
  from: number,
): { readonly bytes: Uint8Array; readonly taken: number } | undefined {
  let end = from;
  while (end < all.length && all[end]! >= 128) end++;
  if (end - from > 8) throw damaged('invalid entry length');
  if (end >= all.length) return undefined;
  const reader = new ByteReader(all.subarray(from, end + 1));
  const length = reader.number();
  if (length > fieldBytesMax) throw damaged('invalid entry length');
  const head = reader.offset;
  if (from + head + length > all.length) return undefined;
  return { bytes: all.subarray(from + head, from + head + length), taken: head + length };
}

function damaged(what: string): QuorateError {
  return new QuorateError('snapshot-damaged', `the snapshot is corrupt: ${what}`);
}
