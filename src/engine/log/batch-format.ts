/**
 * The batch format. A batch is the atomic unit that is written and synced for all groups.
 *
 *     0   magic · header checksum · number · syncedThrough · vote sequence ·
 *         oldest segment · position · table length · data length · kind
 *     64  table: the records listed below, with a checksum for each entry's data
 *         data: the concatenated entries
 *         commit mark: magic · checksum of header and table
 *         zeros up to the next multiple of 64
 *
 * All but the padding is checksummed. Entry checksums are in the table, so one entry can be read and
 * verified alone. The commit mark covers the table. The header has its own checksum, so that its
 * batch number and `syncedThrough` are usable if the rest is torn. Data uses XXH32, at a quarter of
 * the cost of the CRC32C used elsewhere. The CRCs start from the segment's seed and the header
 * holds its position, so a stale or misdirected batch is never accepted.
 *
 * A **seal** is a header without a body. It is written where the next batch will start, and proves
 * that the previous one is durable. The next header overwrites it within one sector, so one of the
 * two is always present. A twin in the segment's last block is written as soon as the queue is
 * empty, because later batches need not wait for it. The twin also survives the loss of a sector
 * that holds both the end of the last batch and its seal.
 *
 * The table lists per-group records, applied in order.
 *
 *     entries     group, first index, count, then for each: header (length × 4, + 2 if the term
 *                 differs from the previous one, + 1 for a configuration), term if it differs,
 *                 data checksum. Replaces existing entries from the first index onwards.
 *     state       group, term, vote, commit
 *     base        group, index, term: entries up to here are compacted
 *     reset       group, index, term: a snapshot replaces the log, and no entries follow it
 *     checkpoint  group, base and last entry, each with index and term, and its state; written
 *                 for every group at the start of a segment, so that older ones can be deleted
 *     removed     group
 */
import { writeNumber } from '../../base/binary.ts';
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import { readUint32, readWide, writeUint32, writeWide } from '../../base/fixed-numbers.ts';
import type { Entry, HardState, Position } from '../../raft/entry.ts';
import type { GroupId } from '../ids.ts';
import { blockBytes } from './segment-format.ts';

/** The header of a batch or a seal. */
export interface BatchHead {
  readonly kind: 'batch' | 'seal';
  /** Batches are numbered consecutively. A seal has the number of the preceding batch. */
  readonly number: number;
  /** The last batch known to be synced when this header was encoded. */
  readonly syncedThrough: number;
  /** The vote file version that this batch depends on: the newest one synced at encoding time. */
  readonly voteSequence: number;
  /** Segments below this one are obsolete once this batch is durable. */
  readonly oldestSegment: number;
  readonly tableBytes: number;
  readonly dataBytes: number;
}

/** The maximum size of an entry's data. */
export const maxEntryDataBytes = 2 ** 29 - 1;

const headMagic = 0x31425121;
const markMagic = 0x444e4521;
const markBytes = 8;
const kinds = ['batch', 'seal'] as const;

/** The size of a batch in its segment, including padding. */
export function batchBytes({
  kind,
  tableBytes,
  dataBytes,
}: Pick<BatchHead, 'kind' | 'tableBytes' | 'dataBytes'>): number {
  if (kind === 'seal') return blockBytes;
  return roundUp(blockBytes + tableBytes + dataBytes + markBytes);
}

export function roundUp(bytes: number): number {
  return Math.ceil(bytes / blockBytes) * blockBytes;
}

/** Encodes the header for segment offset `position` into the first 64 bytes of `into`. */
export function encodeHead(
  into: Uint8Array,
  head: BatchHead,
  { seed, position }: { seed: number; position: number },
): void {
  into.fill(0, 0, blockBytes);
  writeUint32(into, 0, headMagic);
  writeWide(into, 8, head.number);
  writeWide(into, 16, head.syncedThrough);
  writeWide(into, 24, head.voteSequence);
  writeWide(into, 32, head.oldestSegment);
  writeWide(into, 40, position);
  writeUint32(into, 48, head.tableBytes);
  writeUint32(into, 52, head.dataBytes);
  writeUint32(into, 56, kinds.indexOf(head.kind));
  writeUint32(into, 4, crc32c(into, 8, blockBytes, seed));
}

/** Decodes the header at `bytes[at]`, read from segment offset `position`; undefined if invalid. */
export function decodeHead(
  bytes: Uint8Array,
  at: number,
  { seed, position }: { seed: number; position: number },
): BatchHead | undefined {
  const head = readHead(bytes, at);
  if (head === undefined || readWide(bytes, at + 40) !== position) return undefined;
  const isIntact = readUint32(bytes, at + 4) === crc32c(bytes, at + 8, at + blockBytes, seed);
  return isIntact ? head : undefined;
}

/** Parses a header without verifying its checksum or position. */
export function readHead(bytes: Uint8Array, at: number): BatchHead | undefined {
  if (at + blockBytes > bytes.length || readUint32(bytes, at) !== headMagic) return undefined;
  const kind = kinds[readUint32(bytes, at + 56)];
  if (kind === undefined) return undefined;
  return {
    kind,
    number: readWide(bytes, at + 8),
    syncedThrough: readWide(bytes, at + 16),
    voteSequence: readWide(bytes, at + 24),
    oldestSegment: readWide(bytes, at + 32),
    tableBytes: readUint32(bytes, at + 48),
    dataBytes: readUint32(bytes, at + 52),
  };
}

/** Writes the commit mark at `at`, after the data. `headed` is the header and table it covers. */
export function encodeMark(into: Uint8Array, at: number, headed: Uint8Array): void {
  writeUint32(into, at, markMagic);
  writeUint32(into, at + 4, crc32c(headed));
}

/**
 * Whether the commit mark at `bytes[at]` matches the header and table in `bytes[from … to − 1]`.
 */
export function markMatches(
  bytes: Uint8Array,
  at: number,
  { from, to }: { from: number; to: number },
): boolean {
  return (
    readUint32(bytes, at) === markMagic && readUint32(bytes, at + 4) === crc32c(bytes, from, to)
  );
}

/** The on-disk numbers of the record kinds. Append only. */
export const recordKinds = {
  entries: 1,
  state: 2,
  base: 3,
  reset: 4,
  checkpoint: 5,
  removed: 6,
} as const;

/** One group's state in a checkpoint. */
export interface Checkpoint {
  readonly group: GroupId;
  readonly base: Position;
  readonly last: Position;
  readonly hardState: HardState;
}

/** The maximum size of an entry in the table: header, term and checksum. */
export const entryHeadBytesMax = 5 + 8 + 4;

/** The maximum size of a record, excluding its entries. */
export const recordBytesMax = 1 + 8 * 8;

/** Writes a table into a buffer that grows by doubling, leaving space for the batch header. */
export class TableWriter {
  bytes: Uint8Array = new Uint8Array(64 * 1024);
  at = 0;

  begin(at: number): void {
    this.at = at;
  }

  /** Ensures capacity for `more` additional bytes. */
  reserve(more: number): void {
    if (this.at + more <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(this.at + more, this.bytes.length * 2));
    larger.set(this.bytes.subarray(0, this.at));
    this.bytes = larger;
  }

  /** Releases a buffer that grew for one large batch. */
  shrink(bytesMax: number): void {
    if (this.bytes.length > bytesMax) this.bytes = new Uint8Array(bytesMax);
  }

  /** Starts an `entries` record. Call {@link entry} for each of its entries. */
  entries(group: GroupId, firstIndex: number, count: number): void {
    this.reserve(recordBytesMax + count * entryHeadBytesMax);
    this.bytes[this.at++] = recordKinds.entries;
    this.#number(group);
    this.#number(firstIndex);
    this.#number(count);
  }

  entry(entry: Entry, termBefore: number, checksum: number): void {
    const newTerm = entry.term !== termBefore;
    const flags = (newTerm ? 2 : 0) + (entry.type === 'configuration' ? 1 : 0);
    this.#number(entry.data.length * 4 + flags);
    if (newTerm) this.#number(entry.term);
    writeUint32(this.bytes, this.at, checksum);
    this.at += 4;
  }

  state(group: GroupId, { term, vote, commit }: HardState): void {
    this.#record(recordKinds.state, [group, term, vote, commit]);
  }

  base(group: GroupId, { index, term }: Position): void {
    this.#record(recordKinds.base, [group, index, term]);
  }

  reset(group: GroupId, { index, term }: Position): void {
    this.#record(recordKinds.reset, [group, index, term]);
  }

  checkpoint({ group, base, last, hardState }: Checkpoint): void {
    const { term, vote, commit } = hardState;
    const numbers = [group, base.index, base.term, last.index, last.term, term, vote, commit];
    this.#record(recordKinds.checkpoint, numbers);
  }

  removed(group: GroupId): void {
    this.#record(recordKinds.removed, [group]);
  }

  #record(kind: number, numbers: readonly number[]): void {
    this.reserve(recordBytesMax);
    this.bytes[this.at++] = kind;
    for (const number of numbers) this.#number(number);
  }

  #number(value: number): void {
    this.at = writeNumber(this.bytes, this.at, value);
  }
}

/** An entry's position and metadata. The same object is reused for successive entries. */
export interface EntryHead {
  index: number;
  term: number;
  isConfiguration: boolean;
  lengthBytes: number;
  checksum: number;
  /** The offset of the entry's data within the batch's data. */
  dataOffset: number;
}

/** Receives the records of a table. */
export interface TableVisitor {
  /** `count` calls of {@link entry} follow. */
  entries(group: GroupId, firstIndex: number, count: number): void;
  /** `head` is reused, so copy any fields that must outlive the call. */
  entry(head: EntryHead): void;
  state(group: GroupId, hardState: HardState): void;
  base(group: GroupId, base: Position): void;
  reset(group: GroupId, position: Position): void;
  checkpoint(checkpoint: Checkpoint): void;
  removed(group: GroupId): void;
}

/**
 * Passes every record of a table to `visitor`.
 *
 * @throws QuorateError `malformed-message`. If the checksum matched, another program wrote it.
 */
export function readTable(table: Uint8Array, visitor: TableVisitor): void {
  const reader = new TableReader(table);
  while (!reader.atEnd) reader.record(visitor);
}

class TableReader {
  readonly #bytes: Uint8Array;
  #at = 0;
  #dataOffset = 0;
  readonly #head: EntryHead = {
    index: 0,
    term: 0,
    isConfiguration: false,
    lengthBytes: 0,
    checksum: 0,
    dataOffset: 0,
  };

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get atEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  record(visitor: TableVisitor): void {
    const kind = this.#bytes[this.#at++];
    const group = this.#number();
    switch (kind) {
      case recordKinds.entries:
        return this.#entries(group, visitor);
      case recordKinds.state:
        return visitor.state(group, this.#hardState());
      case recordKinds.base:
        return visitor.base(group, this.#position());
      case recordKinds.reset:
        return visitor.reset(group, this.#position());
      case recordKinds.checkpoint: {
        const base = this.#position();
        const last = this.#position();
        return visitor.checkpoint({ group, base, last, hardState: this.#hardState() });
      }
      case recordKinds.removed:
        return visitor.removed(group);
      default:
        throw this.#fault(`unknown record ${kind}`);
    }
  }

  #entries(group: GroupId, visitor: TableVisitor): void {
    const first = this.#number();
    const count = this.#number();
    // Each entry takes at least one byte for its header and four for its checksum.
    if (count * 5 > this.#bytes.length - this.#at) throw this.#fault('too many entries');
    visitor.entries(group, first, count);
    const head = this.#head;
    head.term = 0;
    for (let i = 0; i < count; i++) {
      const number = this.#number();
      head.index = first + i;
      head.lengthBytes = Math.floor(number / 4);
      if (head.lengthBytes > maxEntryDataBytes) throw this.#fault('an entry is too long');
      head.isConfiguration = number % 2 === 1;
      if (number % 4 >= 2) head.term = this.#number();
      if (this.#at + 4 > this.#bytes.length) throw this.#fault('unexpected end of data');
      head.checksum = readUint32(this.#bytes, this.#at);
      this.#at += 4;
      head.dataOffset = this.#dataOffset;
      this.#dataOffset += head.lengthBytes;
      visitor.entry(head);
    }
  }

  #position(): Position {
    const index = this.#number();
    return { index, term: this.#number() };
  }

  #hardState(): HardState {
    const term = this.#number();
    const vote = this.#number();
    return { term, vote, commit: this.#number() };
  }

  #number(): number {
    let value = 0;
    for (let scale = 1; scale <= 2 ** 49; scale *= 128) {
      const byte = this.#bytes[this.#at++];
      if (byte === undefined) throw this.#fault('unexpected end of data');
      if (byte < 128) return value + byte * scale;
      value += (byte - 128) * scale;
    }
    throw this.#fault('an encoded integer is too large');
  }

  #fault(what: string): QuorateError {
    return new QuorateError(
      'malformed-message',
      `invalid log batch table: ${what}, at byte ${this.#at}`,
    );
  }
}
