/**
 * Encodes Raft messages within a frame. A message is a few numbers in the turn's batch, plus at
 * most one block (entries, a snapshot or proposals). Blocks are sent separately, so many messages
 * can share one without copying.
 *
 * Sender and receiver are implied by the link, so a peer cannot claim another sender.
 *
 * An entry block is encoded once for all followers that need it:
 *
 *     count · ( length · 4 + configuration · 2 + new term · 1 · [term − term before] · data )…
 *
 * Numbers are varints. Indexes are omitted: an append gives the first, and the rest are
 * consecutive.
 */

import { assert } from '../../base/assert.ts';
import { ByteReader, ByteWriter, numberBytes } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import type { MemberId } from '../../raft/configuration.ts';
import { type Entry, emptyBytes, newEntry, type Proposal } from '../../raft/entry.ts';
import type { InstallSnapshot, Message, MessageType } from '../../raft/message.ts';
import {
  messageTypes,
  readSharedFields,
  typePositions,
  writeSharedFields,
} from '../../raft/wire/shared-fields.ts';
import { readConfiguration, writeConfiguration } from '../../raft/wire/snapshot.ts';
import { COPIED_BYTES_MAX } from './outbox.ts';

/**
 * Types with a second wire number, which tells that the sender lost log entries and must not count
 * towards a quorum; see raft/recovering.ts.
 */
const suspectTypes: readonly MessageType[] = [
  'append-reply',
  'heartbeat-reply',
  'read-index',
  'quiesce-reply',
];

/** The wire number of a message's type, which is below 32. Never reuse one: 20 is retired. */
export function typeNumber(message: Message): number {
  if (message.suspect) {
    const at = suspectTypes.indexOf(message.type);
    if (at !== -1) return messageTypes.length + at;
  }
  return typePositions.get(message.type)!;
}

/**
 * The block that is sent with a message; empty for most types.
 * @param encode encodes the entries. Callers that share blocks between messages supply their own.
 */
export function messageBlock(
  message: Message,
  encode: (entries: readonly Entry[]) => Uint8Array = encodeEntries,
): Uint8Array {
  if (message.type === 'append') {
    return message.entries.length === 0 ? emptyBytes : encode(message.entries);
  }
  if (message.type === 'snapshot') return message.snapshot.data;
  return message.type === 'forward' ? encodeProposals(message.entries) : emptyBytes;
}

/** Writes a message's numeric fields: everything except its type, sender, receiver and block. */
export function writeMessage(writer: ByteWriter, message: Message): void {
  writer.number(message.term);
  switch (message.type) {
    case 'append':
      writer.number(message.previousIndex).number(message.previousTerm).number(message.commit);
      return;
    case 'append-reply':
      writer.number(message.index).byte(message.rejected ? 1 : 0);
      if (message.rejected) writer.number(message.hintIndex).number(message.hintTerm);
      return;
    case 'snapshot':
      writer.number(message.snapshot.index).number(message.snapshot.term);
      writeConfiguration(writer, message.snapshot.configuration);
      return;
    case 'forward':
      writer.number(message.requiredTerm);
      return;
    default:
      writeSharedFields(writer, message);
  }
}

/** The parts of a message that {@link writeMessage} does not encode. */
export interface Around {
  /** See {@link typeNumber}. */
  readonly type: number;
  readonly from: MemberId;
  readonly to: MemberId;
  /** See {@link messageBlock}. The decoded message holds views of it. */
  readonly block: Uint8Array;
}

/**
 * Reads what {@link writeMessage} wrote.
 * @throws QuorateError `malformed-message`
 */
export function readMessage(reader: ByteReader, around: Around): Message {
  // Handle the common case first, because a negative array index is slow.
  if (around.type < messageTypes.length)
    return readFields(reader, around, messageTypes[around.type]);
  const suspect = suspectTypes[around.type - messageTypes.length];
  if (suspect === undefined) throw unknownType(around);
  return { ...readFields(reader, around, suspect), suspect: true };
}

function readFields(reader: ByteReader, around: Around, type: MessageType | undefined): Message {
  const { from, to, block } = around;
  const term = reader.number();
  switch (type) {
    case 'append': {
      const previousIndex = reader.number();
      const previousTerm = reader.number();
      const commit = reader.number();
      const entries = block.length === 0 ? [] : decodeEntries(block, previousIndex + 1);
      return { type, from, to, term, previousIndex, previousTerm, entries, commit };
    }
    case 'append-reply': {
      const index = reader.number();
      const rejected = reader.flag();
      const hintIndex = rejected ? reader.number() : 0;
      const hintTerm = rejected ? reader.number() : 0;
      return { type, from, to, term, index, rejected, hintIndex, hintTerm };
    }
    case 'snapshot':
      return { type, from, to, term, snapshot: readSnapshot(reader, block) };
    case 'forward': {
      const requiredTerm = reader.number();
      return { type, from, to, term, requiredTerm, entries: decodeProposals(block) };
    }
    case undefined:
      throw unknownType(around);
    default:
      return readSharedFields(reader, type, { from, to, term });
  }
}

function unknownType({ type }: Around): QuorateError {
  return new QuorateError('malformed-message', `unknown message type ${type}`);
}

function readSnapshot(reader: ByteReader, data: Uint8Array): InstallSnapshot['snapshot'] {
  const index = reader.number();
  const term = reader.number();
  return { index, term, configuration: readConfiguration(reader), data };
}

const CONFIGURATION = 2;
const NEW_TERM = 1;

/** Encodes entries, which must be consecutive and have non-decreasing terms. */
export function encodeEntries(
  entries: readonly Entry[],
  writerFor = ByteWriter.pooled,
): Uint8Array {
  const writer = writerFor(capacityFor(entries) + 8 * entries.length);
  writer.number(entries.length);
  let term = 0;
  let index = entries[0]?.index ?? 0;
  for (const entry of entries) {
    assert(entry.index === index++, 'the entries of an append message are not contiguous');
    assert(entry.term >= term, 'the entry terms of an append message decrease');
    const flags = entry.type === 'configuration' ? CONFIGURATION : 0;
    const { data } = entry;
    if (entry.term === term) {
      writer.number(data.length * 4 + flags);
    } else {
      writer.number(data.length * 4 + flags + NEW_TERM).number(entry.term - term);
      term = entry.term;
    }
    writer.raw(data);
  }
  return writer.finish();
}

/**
 * Decodes a block whose first entry has index `firstIndex`. Entry data are views of the block.
 * @throws QuorateError `malformed-message`
 */
export function decodeEntries(block: Uint8Array, firstIndex: number): Entry[] {
  const reader = new ByteReader(block);
  const count = reader.count(1);
  const entries: Entry[] = [];
  let term = 0;
  for (let at = 0; at < count; at++) {
    const head = reader.number();
    if (head & NEW_TERM) term += reader.number();
    const data = dataOf(reader, head);
    entries.push(newEntry(typeOf(head), term, firstIndex + at, data));
  }
  reader.end();
  if (!Number.isSafeInteger(term))
    throw new QuorateError('malformed-message', `invalid term ${term}`);
  return entries;
}

/** Encodes the proposals that a follower forwards, which have no term or index yet. */
export function encodeProposals(proposals: readonly Proposal[]): Uint8Array {
  const writer = new ByteWriter(capacityFor(proposals));
  writer.number(proposals.length);
  for (const { type, data } of proposals) {
    writer.number(data.length * 4 + (type === 'configuration' ? CONFIGURATION : 0)).raw(data);
  }
  return writer.finish();
}

/** @throws QuorateError `malformed-message` */
export function decodeProposals(block: Uint8Array): Proposal[] {
  const reader = new ByteReader(block);
  const proposals: Proposal[] = [];
  for (let left = reader.count(1); left > 0; left--) {
    const head = reader.number();
    if (head & NEW_TERM)
      throw new QuorateError('malformed-message', 'a proposal message must not have a term');
    proposals.push({ type: typeOf(head), data: dataOf(reader, head) });
  }
  reader.end();
  return proposals;
}

/** The encoded size excluding terms, so that the writer need not grow. */
function capacityFor(proposals: readonly Proposal[]): number {
  let bytes = 8;
  for (const { data } of proposals) bytes += numberBytes(data.length * 4) + data.length;
  return bytes;
}

/**
 * The entry type from its header. The flags are the lowest two bits, so this also works beyond 32
 * bits.
 */
function typeOf(head: number): Proposal['type'] {
  return head & CONFIGURATION ? 'configuration' : 'normal';
}

function dataOf(reader: ByteReader, head: number): Uint8Array {
  return head < 4 ? emptyBytes : reader.raw(Math.floor(head / 4));
}

/** Bytes and their XXH32. */
export interface Block {
  readonly bytes: Uint8Array;
  readonly hash: number;
}

export function blockOf(bytes: Uint8Array): Block {
  return { bytes, hash: xxhash32Of(bytes) };
}

/** The maximum number of cached blocks: more than one busy group sends a follower per turn. */
const REMEMBERED_MAX = 64;

export class EntryBlocks {
  #remembered: { readonly entries: readonly Entry[]; readonly block: Block }[] = [];

  /** Holds this turn's small blocks. An outbox copies them, so the next turn can overwrite them. */
  readonly #scratch = new Uint8Array(2 * COPIED_BYTES_MAX);
  #usedBytes = 0;

  readonly #writerFor = (bytes: number): ByteWriter => {
    const from = this.#usedBytes;
    if (bytes >= COPIED_BYTES_MAX || from + bytes > this.#scratch.length)
      return ByteWriter.pooled(bytes);
    this.#usedBytes += bytes;
    return new ByteWriter(this.#scratch.subarray(from, from + bytes));
  };

  /** The block of an append's entries. Add it to an outbox before {@link forget} is called. */
  of(entries: readonly Entry[]): Block {
    for (const known of this.#remembered) if (same(known.entries, entries)) return known.block;
    const block = blockOf(encodeEntries(entries, this.#writerFor));
    // Do not evict when full, so that the next peer still finds the first blocks cached.
    if (this.#remembered.length < REMEMBERED_MAX) this.#remembered.push({ entries, block });
    return block;
  }

  /** Clears the cache at the end of a turn, so that it does not keep entries alive. */
  forget(): void {
    this.#usedBytes = 0;
    if (this.#remembered.length > 0) this.#remembered = [];
  }
}

/** Entries never change, so the same objects mean the same bytes. */
function same(a: readonly Entry[], b: readonly Entry[]): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}
