/**
 * Encodes a stopped member's log entries and store pairs for a backup. Frames hold complete
 * records, and their payloads can be concatenated and read as one sequence.
 */
import { ByteReader, type ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import type { StorePair } from '../../ports/store.ts';
import { type Entry, emptyBytes } from '../../raft/entry.ts';

/** Roughly this many bytes are buffered before they are written as a frame. */
export const gatherBytes = 128 * 2 ** 10;

/** Writes an entry's type, term and data. Indexes are implicit: they count up from the base. */
export function writeEntry(writer: ByteWriter, { type, term, data }: Entry): void {
  writer
    .flag(type === 'configuration')
    .number(term)
    .bytes(data);
}

export function writePair(writer: ByteWriter, { key, value }: StorePair): void {
  writer.bytes(key).bytes(value);
}

/** A streaming record parser that accepts any chunking. */
class Fields<Item> {
  readonly #read: (reader: ByteReader) => Item;
  #rest: Uint8Array = emptyBytes;

  constructor(read: (reader: ByteReader) => Item) {
    this.#read = read;
  }

  /** Yields the records that these bytes complete. */
  *push(bytes: Uint8Array): Generator<Item, void> {
    const all = joinBytes([this.#rest, bytes]);
    let at = 0;
    while (at < all.length) {
      const reader = new ByteReader(all.subarray(at));
      let item: Item;
      try {
        item = this.#read(reader);
      } catch (error) {
        if (error instanceof QuorateError && error.code === 'malformed-message') break;
        throw error;
      }
      at += reader.offset;
      yield item;
    }
    this.#rest = all.slice(at);
  }

  /** @throws QuorateError `backup-damaged` if an incomplete record remains */
  finish(): void {
    if (this.#rest.length === 0) return;
    throw new QuorateError('backup-damaged', "a group's data in the backup is truncated");
  }
}

export function pairFields(): Fields<StorePair> {
  return new Fields((reader) => {
    return { key: reader.bytes().slice(), value: reader.bytes().slice() };
  });
}

/**
 * Parses entries for a new cluster. The old cluster's configuration changes no longer apply, so they
 * become empty entries. Its hash checks stay, because they show whether the replay is right.
 */
export function entryFields(base: number): Fields<Entry> {
  let index = base;
  return new Fields((reader) => {
    const isConfiguration = reader.flag();
    const term = reader.number();
    const data = reader.bytes().slice();
    index++;
    return { type: 'normal', term, index, data: isConfiguration ? emptyBytes : data };
  });
}
