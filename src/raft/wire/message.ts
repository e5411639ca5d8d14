/**
 * A self-contained message encoding for `quorate/raft` hosts with their own transport. Quorate's
 * members use `engine/peers/message-codec.ts`, which omits fields implied by the link and shares
 * entries between followers.
 *
 *     type byte · from · to · term · fields of the type
 *
 * Messages are self-delimiting, so they can be concatenated across groups. Numbers are varints. A
 * changed layout needs a new type byte, and type numbers are never reused. Any input decodes or
 * throws `malformed-message`, without allocating more than its size. `check-input.ts` validates the
 * values.
 */

import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Entry, entriesBytes } from '../entry.ts';
import type { Envelope, Message, MessageType } from '../message.ts';
import { decodeEntries, encodeEntries, readProposals, writeProposals } from './entry.ts';
import {
  messageTypes,
  readSharedFields,
  typePositions,
  writeSharedFields,
} from './shared-fields.ts';
import { readSnapshotHead, writeSnapshotHead } from './snapshot.ts';

function writeFields(writer: ByteWriter, message: Message, sections: Sections): void {
  switch (message.type) {
    case 'append':
      writer.number(message.previousIndex).number(message.previousTerm).number(message.commit);
      writer.bytes(sections.of(message.entries));
      return;
    case 'append-reply':
      writer.number(message.index).flag(message.rejected);
      writer.number(message.hintIndex).number(message.hintTerm);
      return;
    case 'snapshot':
      writeSnapshotHead(writer, message.snapshot);
      writer.bytes(message.snapshot.data);
      return;
    case 'forward':
      writer.number(message.requiredTerm);
      writeProposals(writer, message.entries);
      return;
    default:
      writeSharedFields(writer, message);
  }
}

function readFields(reader: ByteReader, type: MessageType, envelope: Envelope): Message {
  const { from, to, term } = envelope;
  switch (type) {
    case 'append': {
      const previousIndex = reader.number();
      const previousTerm = reader.number();
      const commit = reader.number();
      const entries = decodeEntries(reader.bytes());
      return { type, from, to, term, previousIndex, previousTerm, commit, entries };
    }
    case 'append-reply': {
      const index = reader.number();
      const rejected = reader.flag();
      const hintIndex = reader.number();
      const hintTerm = reader.number();
      return { type, from, to, term, index, rejected, hintIndex, hintTerm };
    }
    case 'snapshot': {
      const snapshot = { ...readSnapshotHead(reader), data: reader.bytes() };
      return { type, from, to, term, snapshot };
    }
    case 'forward': {
      const requiredTerm = reader.number();
      return { type, from, to, term, requiredTerm, entries: readProposals(reader) };
    }
    default:
      return readSharedFields(reader, type, envelope);
  }
}

/** The type byte of the first of {@link messageTypes}. */
const FIRST_TYPE = 1;

/** Precedes the type byte if the sender has lost log entries; see recovering.ts. */
const SUSPECT = 17;

/** The cache size. It is small because a group's followers mostly receive the same entries. */
const SECTIONS_MAX = 4;

/** A cache of the most recently encoded runs of entries. */
class Sections {
  readonly #latest: { readonly first: Entry; readonly last: Entry; readonly bytes: Uint8Array }[] =
    [];

  of(entries: readonly Entry[]): Uint8Array {
    const first = entries[0];
    const last = entries[entries.length - 1];
    if (first === undefined || last === undefined) return encodeEntries(entries);
    // Equal first and last entries imply equal entries in between (log matching, §5.3).
    const known = this.#latest.find((section) => section.first === first && section.last === last);
    if (known !== undefined) return known.bytes;
    const bytes = encodeEntries(entries);
    this.#latest.unshift({ first, last, bytes });
    if (this.#latest.length > SECTIONS_MAX) this.#latest.pop();
    return bytes;
  }
}

/**
 * Encodes messages, reusing encoded entries across messages and log writes. Create one per batch of
 * work, because it retains the last encoding.
 */
export class MessageWriter {
  readonly #sections = new Sections();

  /** Appends a message to `writer`. */
  write(writer: ByteWriter, message: Message): void {
    const position = typePositions.get(message.type);
    if (position === undefined) throw new TypeError(`unknown message type ${message.type}`);
    if (message.suspect) writer.byte(SUSPECT);
    writer
      .byte(FIRST_TYPE + position)
      .number(message.from)
      .number(message.to)
      .number(message.term);
    writeFields(writer, message, this.#sections);
  }

  /** Encodes entries for the log, in the format of an append message. */
  entries(entries: readonly Entry[]): Uint8Array {
    return this.#sections.of(entries);
  }
}

/** Reads one message and advances `reader` past it. */
export function readMessage(reader: ByteReader): Message {
  const first = reader.byte();
  const number = first === SUSPECT ? reader.byte() : first;
  const type = messageTypes[number - FIRST_TYPE];
  if (type === undefined) {
    throw new QuorateError('malformed-message', `unknown message type ${number}`);
  }
  const message = readFields(reader, type, {
    from: reader.number(),
    to: reader.number(),
    term: reader.number(),
  });
  return first === SUSPECT ? { ...message, suspect: true } : message;
}

/** Encodes one message. */
export function encodeMessage(message: Message): Uint8Array {
  const writer = new ByteWriter(
    64 + (message.type === 'append' ? entriesBytes(message.entries) : 0),
  );
  new MessageWriter().write(writer, message);
  return writer.finish();
}

/**
 * Decodes a buffer that holds exactly one message. Payloads are views into the buffer.
 * @throws QuorateError `malformed-message`
 */
export function decodeMessage(bytes: Uint8Array): Message {
  const reader = new ByteReader(bytes);
  const message = readMessage(reader);
  reader.end();
  return message;
}
