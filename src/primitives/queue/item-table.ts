/**
 * Where a native queue stores its items. The stored layout must stay compatible.
 *
 * An item is a record under its documented key, unless its id is *packed*. A client gives consecutive
 * plain pushes ids that differ only in a final digit, and up to 16 of those share one record. A backlog
 * is written and read in order, so that saves most of the storage work per item.
 */
import { ByteSlab } from '../../base/byte-slab.ts';
import type { ByteString } from '../byte-string.ts';
import { queuePrefix } from '../record-keys.ts';
import { decodeRecord, encodeRecord } from '../records/record-codec.ts';
import type { Records } from '../records/records.ts';
import { isItem, Pack, type Slot, type StoredPack } from './item-pack.ts';
import type { ItemState } from './lifecycle.ts';
import type { RecordItem } from './queue-state.ts';

/** A pack's key is this mark, followed by its items' key without the final digit. */
const packMark = '#';

const packedId = /^\d{15}-[0-9a-z]+\.[0-9a-f]$/;
const inPack = /^quorate\/queue\/[^/]+\/[a-z]+\/\d{15}-[0-9a-z]+\./;
/** A larger item gets its own record, so that its neighbours stay cheap to read and rewrite. */
const packedBytesMax = 1_024;
/** The approximate size of an item without its payload. */
const itemBytes = 100;
/** While a queue retains fewer finished items, they stay cached, and most are never written. */
export const cachedFinishedMax = 1_000;
const slab = new ByteSlab();

/** The items under one prefix. */
export class ItemTable {
  readonly #records: Records;
  readonly #prefix: ByteString;
  readonly #isFinished: boolean;
  /** The id prefix of the pack used last. Reusing its key saves building and hashing a string. */
  #stem: ByteString | undefined;
  #packKey = '';
  /** The same for the pack before it. Completions alternate between the newest pack and the oldest, which retention empties. */
  #otherStem: ByteString | undefined;
  #otherKey = '';
  /**
   * The id used last within that pack, cached because one command looks the same id up many times.
   */
  #packedId: ByteString | undefined;
  /** The position of that id in its pack. */
  #digit = 0;
  /** The id used last among those that are not packed, and its key, cached for the same reason. */
  #ownId: ByteString | undefined;
  #ownKey = '';

  constructor(records: Records, prefix: ByteString, isFinished: boolean) {
    this.#isFinished = isFinished;
    this.#records = records;
    this.#prefix = prefix;
  }

  get(id: ByteString): RecordItem | undefined {
    const slot = this.#slot(id);
    const item = slot === 'apart' ? this.#records.get<RecordItem>(this.#keyOf(id)) : slot;
    // Evict cached misses early: each push's duplicate check creates them.
    if (!item && this.#isFinished)
      this.#records.markCold(slot === 'apart' ? this.#keyOf(id) : this.#packKey);
    return item ?? undefined;
  }

  /** The item must exist. */
  body(id: ByteString): Uint8Array | undefined {
    if (this.#slot(id) === 'apart') return this.#records.body(this.#keyOf(id));
    return this.#pack()!.parts[this.#digit];
  }

  /** Marks an existing item as modified. */
  touch(id: ByteString, addedBytes = 0): void {
    this.#records.edit(this.#slot(id) === 'apart' ? this.#keyOf(id) : this.#packKey, addedBytes);
  }

  /** Adds an item that does not exist. A borrowed body is a view of the log entry, and is copied. */
  add(item: RecordItem, body: Uint8Array | undefined, isBorrowed = false): void {
    const { id, bytes } = item;
    const isPacked = this.#select(id);
    const isApart = !isPacked || bytes > packedBytesMax;
    if (isApart) {
      this.#records.set(this.#keyOf(id), item, isBorrowed ? body?.slice() : body);
      this.#records.edit(this.#keyOf(id), item.result?.length);
    }
    if (!isPacked) return;
    const pack = this.#pack() ?? this.#records.set(this.#packKey, new Pack(this.#stem!));
    this.#records.edit(this.#packKey, isApart ? 0 : itemBytes + bytes);
    pack.slots[this.#digit] = isApart ? 'apart' : item;
    if (!isApart) pack.parts[this.#digit] = isBorrowed && body ? slab.copy(body) : body;
  }

  /** The item must exist. */
  delete(id: ByteString): void {
    if (this.#slot(id) === 'apart') this.#remove(this.#keyOf(id));
    if (!this.#select(id)) return;
    const pack = this.#records.edit<Pack>(this.#packKey);
    pack.slots[this.#digit] = null;
    pack.parts[this.#digit] = undefined;
    if (pack.isEmpty) this.#remove(this.#packKey);
  }

  /** Hints that an existing item is not needed again soon. */
  markCold(id: ByteString): void {
    if (this.#slot(id) === 'apart') this.#records.markCold(this.#keyOf(id));
    if (this.#select(id)) this.#records.markCold(this.#packKey);
  }

  /**
   * Keeps a new item from displacing other records if the cache cannot hold the items before it,
   * judging by its own size.
   */
  noteBacklog({ id, bytes }: RecordItem, itemsBefore: number): void {
    const records = this.#records;
    if (itemsBefore * (itemBytes + bytes) <= records.capacityBytes) return;
    if (this.#slot(id) === 'apart') records.evictOnWrite(this.#keyOf(id));
    if (this.#select(id)) records.evictOnWrite(this.#packKey);
  }

  #remove(key: ByteString): void {
    this.#records.delete(key);
    this.#records.markCold(key);
  }

  #keyOf(id: ByteString): ByteString {
    return id === this.#ownId ? this.#ownKey : this.#prefix + id;
  }

  #slot(id: ByteString): Slot {
    if (id !== this.#packedId && !this.#select(id)) return 'apart';
    return this.#pack()?.slots[this.#digit] ?? null;
  }

  /** Returns whether the id is packed, and then points `#packKey` and `#digit` at it. */
  #select(id: ByteString): boolean {
    if (id === this.#packedId) return true;
    if (id === this.#ownId) return false;
    const stem = id.slice(0, -1);
    const digit = digitOf(id);
    const isCurrent = stem === this.#stem;
    const isOther = !isCurrent && stem === this.#otherStem;
    if (digit < 0 || !(isCurrent || isOther || packedId.test(id))) {
      this.#ownId = id;
      this.#ownKey = this.#prefix + id;
      return false;
    }
    this.#packedId = id;
    this.#digit = digit;
    if (isCurrent) return true;
    const key = isOther ? this.#otherKey : packMark + this.#prefix + stem;
    this.#otherStem = this.#stem;
    this.#otherKey = this.#packKey;
    this.#stem = stem;
    this.#packKey = key;
    return true;
  }

  #pack(): Pack | undefined {
    const stored = this.#records.get<Pack | StoredPack>(this.#packKey);
    if (stored === undefined || stored instanceof Pack) return stored;
    const pack = new Pack(this.#stem!, stored, this.#records.body(this.#packKey));
    return this.#records.revive(this.#packKey, pack);
  }
}

/** A queue's table for each state. All unfinished states share one. */
export function itemTables(records: Records, queue: ByteString): Record<ItemState, ItemTable> {
  const table = (folder: string) =>
    new ItemTable(records, `${queuePrefix}${queue}/${folder}/`, folder !== 'waiting');
  const [waiting, done] = [table('waiting'), table('done')];
  const unfinished = { waiting, delayed: waiting, running: waiting, sleeping: waiting };
  return { ...unfinished, completed: done, cancelled: done, failed: table('failed') };
}

/** The keys of the packs that can hold items of a range, which may start inside a pack. */
export function packBounds(from: ByteString, to: ByteString): [from: ByteString, to: ByteString] {
  return [packMark + (inPack.exec(from)?.[0] ?? from), packMark + to];
}

/** The items in a pack's row, in key order, each as the row that it would be by itself. */
export function unpack(key: ByteString, row: Uint8Array): [key: ByteString, row: Uint8Array][] {
  const { value, body } = decodeRecord(row);
  const { slots, parts } = new Pack(key.slice(key.lastIndexOf('/') + 1), value as StoredPack, body);
  return slots.flatMap((slot, at): [ByteString, Uint8Array][] =>
    isItem(slot)
      ? [[key.slice(packMark.length) + at.toString(16), encodeRecord(slot, parts[at])]]
      : [],
  );
}

/** The value of the id's final hexadecimal digit, or -1. */
function digitOf(id: ByteString): number {
  const code = id.charCodeAt(id.length - 1);
  if (code >= 48 && code <= 57) return code - 48;
  return code >= 97 && code <= 102 ? code - 87 : -1;
}
