/**
 * Serializes and restores a store for snapshots: length-prefixed keys and values, chunked without
 * regard to entry boundaries. A key length of zero marks the end.
 */
import { ByteReader, ByteWriter, numberBytes } from '../base/binary.ts';
import { ByteArena } from '../base/byte-arena.ts';
import { QuorateError } from '../base/errors.ts';
import { joinBytes } from '../base/join-bytes.ts';
import type { Done } from '../ports/callbacks.ts';
import { storeKeyBytesMax } from '../ports/store.ts';
import type { LayeredSnapshot } from './layered-snapshot.ts';
import type { LayeredStore } from './layered-store.ts';

/** The target size of a chunk passed to the engine. */
const chunkBytes = 128 * 2 ** 10;
/** Small entries end a chunk sooner. Each chunk is read, and later restored, without yielding. */
const chunkEntriesMax = 512;
/** Chunks grow to that in these steps, because both ends are slow until V8 has compiled their code. */
const chunkEntriesStep = 4;
const firstChunkEntries = 32;

/** The two lengths of a pair that fits a chunk. */
const lengthsBytesMax = 6;

/** The maximum size of a key or value, used to detect a corrupt length. */
const fieldBytesMax = 2 ** 30;

/**
 * Streams a snapshot of the current state in chunks of at most 256 KiB. The caller must exhaust the
 * iterator or call `return()` to release the snapshot.
 * @param mayReuse each chunk may overwrite the previous one
 */
export function streamState(store: LayeredStore, mayReuse = false): Iterator<Uint8Array, void> {
  const chunks = chunksOf(store.snapshot(), mayReuse);
  // A generator that is ended before it has started would skip its `finally` block.
  chunks.next();
  return chunks;
}

/** The first chunk is empty, and only starts the generator. */
function* chunksOf(snapshot: LayeredSnapshot, mayReuse: boolean): Generator<Uint8Array, void> {
  try {
    yield new Uint8Array(0);
    let writer = new ByteWriter(chunkBytes + 4096);
    let length = 0;
    let entries = 0;
    let entriesMax = firstChunkEntries;
    const take = (): Uint8Array => {
      const chunk = writer.finish();
      // The next chunk probably has a similar size.
      writer = mayReuse ? writer.clear() : new ByteWriter(Math.min(length, chunkBytes) + 4096);
      length = 0;
      entries = 0;
      entriesMax = Math.min(entriesMax + chunkEntriesStep, chunkEntriesMax);
      return chunk;
    };
    for (const { key, value } of snapshot.borrowedPairs()) {
      if (entries === entriesMax) yield take();
      entries++;
      const pairBytes = key.length + value.length;
      if (length + pairBytes + lengthsBytesMax < chunkBytes) {
        length = writer.bytes(key).bytes(value).length;
        continue;
      }
      for (const field of [key, value]) {
        writer.number(field.length);
        length += numberBytes(field.length);
        for (let from = 0; from < field.length;) {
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
  readonly #arena = new ByteArena();
  /** Copies of the received parts of an entry that spans chunks. */
  #parts: Uint8Array[] = [];
  /** How many more bytes that entry has at least. */
  #missingBytes = 0;
  #ended = false;

  constructor(store: LayeredStore) {
    this.#store = store;
    store.beginRestore();
  }

  /**
   * The caller must not modify `bytes` afterwards, because the restored entries are views of it.
   * @throws QuorateError `snapshot-damaged`
   */
  chunk(bytes: Uint8Array): void {
    let rest = bytes;
    while (this.#parts.length > 0 && rest.length > 0) {
      const part = rest.subarray(0, this.#missingBytes);
      rest = rest.subarray(part.length);
      this.#parts.push(new Uint8Array(part));
      this.#missingBytes -= part.length;
      if (this.#missingBytes === 0) this.#entries(joinBytes(this.#parts.splice(0)));
    }
    this.#entries(rest);
  }

  /** Like {@link chunk}, but the caller may overwrite `bytes` afterwards. */
  borrowedChunk(bytes: Uint8Array): void {
    if (this.#store.hasReleasedBuffers) this.#arena.reset();
    const copy = this.#arena.take(bytes.length) ?? new Uint8Array(bytes.length);
    copy.set(bytes);
    this.chunk(copy);
  }

  drain(done: Done): void {
    this.#store.drain(done);
  }

  /** @throws QuorateError `snapshot-damaged` */
  finish(): void {
    if (!this.#ended) throw damaged('unexpected end of data');
    this.#store.endRestore();
  }

  /** Restores the complete entries, and keeps the start of an incomplete one. */
  #entries(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const end = this.#entry(bytes, at);
      if (end > bytes.length) {
        this.#parts = [new Uint8Array(bytes.subarray(at))];
        this.#missingBytes = end - bytes.length;
      }
      at = end;
    }
  }

  /** Restores one entry if it is complete. Returns its end, or else a lower bound for that. */
  #entry(bytes: Uint8Array, from: number): number {
    if (this.#ended) throw damaged('unexpected data after the end marker');
    const key = fieldAt(bytes, from);
    if (key.end > bytes.length) return key.end;
    if (key.end === key.start) {
      this.#ended = true;
      return key.end;
    }
    if (bytes[key.start] === 0 || key.end - key.start > storeKeyBytesMax)
      throw damaged('it contains an invalid key');
    const value = fieldAt(bytes, key.end);
    if (value.end <= bytes.length) {
      this.#store.put(bytes.subarray(key.start, key.end), bytes.subarray(value.start, value.end));
    }
    return value.end;
  }
}

/** The range of a length-prefixed field's content. It ends beyond `bytes` if it is incomplete. */
function fieldAt(bytes: Uint8Array, from: number): { start: number; end: number } {
  let last = from;
  while (last < bytes.length && bytes[last]! >= 128) last++;
  if (last - from > 8) throw damaged('invalid entry length');
  const start = last + 1;
  if (start > bytes.length) return { start, end: start };
  const length = new ByteReader(bytes.subarray(from, start)).number();
  if (length > fieldBytesMax) throw damaged('invalid entry length');
  return { start, end: start + length };
}

function damaged(what: string): QuorateError {
  return new QuorateError('snapshot-damaged', `the snapshot is corrupt: ${what}`);
}
