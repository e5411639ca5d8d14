/**
 * Decodes header fields (HPACK, RFC 7541). A block is a list of fields, mostly indexes into a table
 * that both sides keep in sync. So every block must be decoded, even if its request is rejected,
 * and a block that cannot be decoded ends the connection.
 *
 * Clients often repeat the same block. While the table is unchanged, the same bytes decode to the
 * same fields, so they are cached.
 *
 * Invariants: the table's size is at most `tableBytesMax`. A block's retained fields never exceed
 * `listBytesMax`, however often a short index repeats a long field.
 */
import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import { latin1 } from '../base/latin1.ts';
import { decodeHuffman } from './huffman.ts';
import { type Field, staticTable } from './static-table.ts';

/** The dynamic table's size limit. It is the protocol default, so it need not be announced. */
export const tableBytesMax = 4_096;
/** The per-field overhead in table size calculations (RFC 7541, section 4.1). */
const fieldBytes = 32;
/** The maximum number and size of cached blocks. */
const rememberedMax = 64;
const rememberedBytesMax = 512;

/** The fields of one block, in order. */
export interface FieldBlock {
  readonly fields: readonly Field[];
  /** The block exceeded the size limit. The remaining fields were decoded and dropped. */
  readonly tooMany: boolean;
}

export class FieldDecoder {
  readonly #listBytesMax: number;
  /** The dynamic table, newest first. */
  readonly #table: Field[] = [];
  #tableBytes = 0;
  #tableBytesMax = tableBytesMax;
  readonly #remembered = new Map<string, FieldBlock>();
  /** The most recently used cached block. The next block is often the same. */
  #last: { readonly bytes: Uint8Array; readonly block: FieldBlock } | undefined;
  #bytes: Uint8Array = new Uint8Array(0);
  #at = 0;

  constructor(listBytesMax: number) {
    this.#listBytesMax = listBytesMax;
  }

  /**
   * @returns the same object for the same bytes, while the table is unchanged
   * @throws QuorateError `malformed-message`, after which the table is unusable
   */
  decode(bytes: Uint8Array): FieldBlock {
    if (bytes.length > rememberedBytesMax) return this.#read(bytes).block;
    if (this.#last !== undefined && equalBytes(this.#last.bytes, bytes)) return this.#last.block;
    // Skip the lookup if the cache is empty, as it is for clients that add every deadline to the
    // table.
    const known = this.#remembered.size === 0 ? undefined : this.#remembered.get(latin1(bytes));
    if (known !== undefined) {
      this.#last = { bytes: bytes.slice(), block: known };
      return known;
    }
    const { block, changed } = this.#read(bytes);
    if (!changed && this.#remembered.size < rememberedMax)
      this.#remembered.set(latin1(bytes), block);
    return block;
  }

  #read(bytes: Uint8Array): { readonly block: FieldBlock; readonly changed: boolean } {
    this.#bytes = bytes;
    this.#at = 0;
    const fields: Field[] = [];
    let listBytes = 0;
    let changed = false;
    while (this.#at < bytes.length) {
      const first = bytes[this.#at]!;
      // Table size updates must precede all fields.
      if (first >>> 5 === 1) {
        if (fields.length > 0) throw malformed('table size update after a header field');
        this.#resize(this.#integer(5));
        changed = true;
        continue;
      }
      const field = this.#field(first);
      if (first >>> 6 === 1) {
        this.#add(field);
        changed = true;
      }
      listBytes += sizeOf(field);
      if (listBytes <= this.#listBytesMax) fields.push(field);
    }
    if (changed && this.#remembered.size > 0) {
      this.#remembered.clear();
      this.#last = undefined;
    }
    return { block: { fields, tooMany: listBytes > this.#listBytesMax }, changed };
  }

  #field(first: number): Field {
    if (first >= 0x80) return this.#indexed(this.#integer(7));
    // A literal with incremental indexing, or else one without indexing or never indexed.
    const index = this.#integer(first >= 0x40 ? 6 : 4);
    const name = index === 0 ? this.#text() : this.#indexed(index).name;
    return { name, value: this.#text() };
  }

  #indexed(index: number): Field {
    const field =
      index <= staticTable.length
        ? staticTable[index - 1]
        : this.#table[index - staticTable.length - 1];
    if (field === undefined) throw malformed(`invalid table index ${index}`);
    return field;
  }

  #add(field: Field): void {
    const bytes = sizeOf(field);
    this.#shrink(this.#tableBytesMax - bytes);
    // A field larger than the table empties it, which is not an error.
    if (bytes > this.#tableBytesMax) return;
    this.#table.unshift(field);
    this.#tableBytes += bytes;
  }

  #resize(bytes: number): void {
    if (bytes > tableBytesMax) throw malformed('table size exceeds the limit');
    this.#tableBytesMax = bytes;
    this.#shrink(bytes);
  }

  #shrink(bytesMax: number): void {
    while (this.#tableBytes > bytesMax && this.#table.length > 0) {
      this.#tableBytes -= sizeOf(this.#table.pop()!);
    }
  }

  /** Section 5.1: the first byte's low bits and, if all are set, seven more bits per byte. */
  #integer(bits: number): number {
    const mask = 2 ** bits - 1;
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
    throw malformed('integer overflow');
  }

  #text(): string {
    const huffman = this.#at < this.#bytes.length && this.#bytes[this.#at]! >= 0x80;
    const length = this.#integer(7);
    const from = this.#at;
    if (length > this.#bytes.length - from) throw malformed('truncated string');
    this.#at += length;
    return huffman
      ? decodeHuffman(this.#bytes.subarray(from, this.#at))
      : latin1(this.#bytes, from, this.#at);
  }

  #byte(): number {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined) throw malformed('unexpected end of data');
    return byte;
  }
}

function sizeOf({ name, value }: Field): number {
  return name.length + value.length + fieldBytes;
}

function malformed(what: string): QuorateError {
  return new QuorateError('malformed-message', `invalid HPACK header block: ${what}`);
}
