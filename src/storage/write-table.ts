/** The sorted table in which a store's writes wait for a flush, without an object for each. */
import { PageTree, type TreeCursor, type TreeView } from '../base/page-tree.ts';
import { ByteBlocks, type Bytes } from './byte-blocks.ts';
import type { Layered, LayerView } from './merged-iterator.ts';
import type { TableCursor, TableRange } from './sorted-table.ts';

/** Copying a longer value would cost more than its object does. */
export const copiedBytesMax = 1_024;

/** Methods that change an entry return its previous value. */
export class WriteTable implements LayerView {
  readonly #blocks: ByteBlocks;
  readonly #tree: PageTree<Bytes, Bytes | null, undefined>;

  constructor(blocksMax?: number) {
    this.#blocks = new ByteBlocks(blocksMax);
    this.#tree = new PageTree(this.#blocks);
  }

  get size(): number {
    return this.#tree.size;
  }

  get(key: Uint8Array): Layered | undefined {
    return this.#blocks.read(this.#tree.get(key));
  }

  /** Takes ownership of the key and value. */
  set(key: Uint8Array, value: Layered): Layered | undefined {
    const isKept = this.#blocks.isFull || (value !== null && value.length > copiedBytesMax);
    return isKept ? this.link(key, value) : this.copy(key, value);
  }

  /** Like `set`, but keeps no reference to a key or value of up to `packedBytesMax`. */
  copy(key: Uint8Array, value: Layered): Layered | undefined {
    const blocks = this.#blocks;
    return blocks.view(this.#tree.set(blocks.pack(key), value && blocks.pack(value)));
  }

  /** Like `set`, but never copies. */
  link(key: Uint8Array, value: Layered): Layered | undefined {
    return this.#blocks.view(this.#tree.set(key, value));
  }

  /** Gives an existing entry a previous value again, without using more memory. */
  revert(key: Uint8Array, previous: Layered): Layered | undefined {
    return this.#blocks.view(this.#tree.set(key, previous && this.#blocks.placeOf(previous)));
  }

  delete(key: Uint8Array): Layered | undefined {
    return this.#blocks.view(this.#tree.delete(key));
  }

  /** The table must not change while the cursor is in use. */
  cursor(range?: TableRange): TableCursor<Layered> {
    return new Cursor(this.#blocks, this.#tree.cursor(range));
  }

  /** Returns a view of the current entries that later changes do not affect. */
  snapshot(): LayerView {
    return new TableSnapshot(this.#blocks, this.#tree.snapshot());
  }
}

export class TableSnapshot implements LayerView {
  readonly size: number;
  readonly #blocks: ByteBlocks;
  readonly #tree: TreeView<Bytes, Bytes | null, undefined>;

  constructor(blocks: ByteBlocks, tree: TreeView<Bytes, Bytes | null, undefined>) {
    this.size = tree.size;
    this.#blocks = blocks;
    this.#tree = tree;
  }

  get(key: Uint8Array): Layered | undefined {
    return this.#blocks.read(this.#tree.get(key));
  }

  cursor(range?: TableRange): TableCursor<Layered> {
    return new Cursor(this.#blocks, this.#tree.cursor(range));
  }

  /** A cursor whose keys and values are views of the table's blocks. */
  borrowingCursor(): TableCursor<Layered> {
    return new Cursor(this.#blocks, this.#tree.cursor(), true);
  }
}

class Cursor implements TableCursor<Layered> {
  readonly #blocks: ByteBlocks;
  readonly #places: TreeCursor<Bytes, Bytes | null>;
  readonly #borrows: boolean;
  /** Cached, because merging reads a key many times. */
  #key: Uint8Array | undefined;

  constructor(blocks: ByteBlocks, places: TreeCursor<Bytes, Bytes | null>, borrows = false) {
    this.#borrows = borrows;
    this.#blocks = blocks;
    this.#places = places;
  }

  get valid(): boolean {
    return this.#places.valid;
  }

  get key(): Uint8Array {
    this.#key ??= this.#bytesAt(this.#places.key);
    return this.#key;
  }

  get value(): Layered {
    return this.#bytesAt(this.#places.value);
  }

  advance(): void {
    this.#key = undefined;
    this.#places.advance();
  }

  #bytesAt<Other>(place: number | Other): Uint8Array | Other {
    return this.#borrows ? this.#blocks.view(place) : this.#blocks.read(place);
  }
}
