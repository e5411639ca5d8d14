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
import type { Envelope, Message, MessageType, Vote, VoteReply } from '../message.ts';
import { decodeEntries, encodeEntries, readProposals, writeProposals } from './entry.ts';
import { readSnapshotHead, writeSnapshotHead } from './snapshot.ts';

type MessageOf<Type extends MessageType> = Message & { readonly type: Type };

interface Codec<Type extends MessageType> {
  /** The type's number on the wire. */
  readonly number: number;
  write(writer: ByteWriter, message: MessageOf<Type>, sections: Sections): void;
  read(reader: ByteReader, envelope: Envelope): MessageOf<Type>;
}

/** A codec for messages that have no fields besides the envelope. */
function bare<Type extends 'timeout-now'>(number: number, type: Type): Codec<Type> {
  return { number, write() {}, read: (_, envelope) => ({ type, ...envelope }) as MessageOf<Type> };
}

function vote<Type extends Vote['type']>(number: number, type: Type): Codec<Type> {
  return {
    number,
    write(writer, { lastIndex, lastTerm, transfer, priority, incarnation }) {
      writer.number(lastIndex).number(lastTerm).flag(transfer);
      writer.number(priority).number(incarnation);
    },
    read: (reader, envelope) => {
      const lastIndex = reader.number();
      const lastTerm = reader.number();
      const transfer = reader.flag();
      const priority = reader.number();
      const incarnation = reader.number();
      const fields = { lastIndex, lastTerm, transfer, priority, incarnation };
      return { type, ...envelope, ...fields } as MessageOf<Type>;
    },
  };
}

function voteReply<Type extends VoteReply['type']>(number: number, type: Type): Codec<Type> {
  return {
    number,
    write(writer, { granted, incarnation, commit }) {
      writer.flag(granted).number(incarnation).number(commit.term).number(commit.index);
    },
    read: (reader, envelope) => {
      const granted = reader.flag();
      const incarnation = reader.number();
      const commit = { term: reader.number(), index: reader.number() };
      return { type, ...envelope, granted, incarnation, commit } as MessageOf<Type>;
    },
  };
}

const codecs: { readonly [Type in MessageType]: Codec<Type> } = {
  append: {
    number: 1,
    write(writer, { previousIndex, previousTerm, commit, entries }, sections) {
      writer.number(previousIndex).number(previousTerm).number(commit);
      writer.bytes(sections.of(entries));
    },
    read: (reader, { from, to, term }) => ({
      type: 'append',
      from,
      to,
      term,
      previousIndex: reader.number(),
      previousTerm: reader.number(),
      commit: reader.number(),
      entries: decodeEntries(reader.bytes()),
    }),
  },
  'append-reply': {
    number: 2,
    write(writer, { index, rejected, hintIndex, hintTerm }) {
      writer.number(index).flag(rejected).number(hintIndex).number(hintTerm);
    },
    read: (reader, envelope) => ({
      type: 'append-reply',
      ...envelope,
      index: reader.number(),
      rejected: reader.flag(),
      hintIndex: reader.number(),
      hintTerm: reader.number(),
    }),
  },
  vote: vote(3, 'vote'),
  'vote-reply': voteReply(4, 'vote-reply'),
  'pre-vote': vote(5, 'pre-vote'),
  'pre-vote-reply': voteReply(6, 'pre-vote-reply'),
  heartbeat: {
    number: 7,
    write: (writer, { commit, round }) => void writer.number(commit).number(round),
    read: (reader, envelope) => ({
      type: 'heartbeat',
      ...envelope,
      commit: reader.number(),
      round: reader.number(),
    }),
  },
  'heartbeat-reply': {
    number: 8,
    write: (writer, { round }) => void writer.number(round),
    read: (reader, envelope) => ({
      type: 'heartbeat-reply',
      ...envelope,
      round: reader.number(),
    }),
  },
  snapshot: {
    number: 9,
    write(writer, { snapshot }) {
      writeSnapshotHead(writer, snapshot);
      writer.bytes(snapshot.data);
    },
    read: (reader, envelope) => ({
      type: 'snapshot',
      ...envelope,
      snapshot: { ...readSnapshotHead(reader), data: reader.bytes() },
    }),
  },
  'timeout-now': bare(10, 'timeout-now'),
  forward: {
    number: 11,
    write(writer, { entries, requiredTerm }) {
      writer.number(requiredTerm);
      writeProposals(writer, entries);
    },
    read: (reader, envelope) => ({
      type: 'forward',
      ...envelope,
      requiredTerm: reader.number(),
      entries: readProposals(reader),
    }),
  },
  'read-index': {
    number: 12,
    write: (writer, { incarnation, readId }) => void writer.number(incarnation).number(readId),
    read: (reader, envelope) => ({
      type: 'read-index',
      ...envelope,
      incarnation: reader.number(),
      readId: reader.number(),
    }),
  },
  'read-index-reply': {
    number: 13,
    write(writer, { incarnation, readId, index }) {
      writer.number(incarnation).number(readId).number(index);
    },
    read: (reader, envelope) => ({
      type: 'read-index-reply',
      ...envelope,
      incarnation: reader.number(),
      readId: reader.number(),
      index: reader.number(),
    }),
  },
  transfer: {
    number: 14,
    write: (writer, { target }) => void writer.number(target),
    read: (reader, envelope) => ({ type: 'transfer', ...envelope, target: reader.number() }),
  },
  quiesce: {
    number: 15,
    write: (writer, { commit }) => void writer.number(commit),
    read: (reader, envelope) => ({ type: 'quiesce', ...envelope, commit: reader.number() }),
  },
  'quiesce-reply': {
    number: 16,
    write: (writer, { agreed }) => void writer.flag(agreed),
    read: (reader, envelope) => ({ type: 'quiesce-reply', ...envelope, agreed: reader.flag() }),
  },
};

/** Precedes the type byte if the sender has lost log entries; see recovering.ts. */
const SUSPECT = 17;

/** Erases the message type, which the compiler cannot track through a table lookup. */
type AnyCodec = Codec<MessageType>;
const byNumber: (AnyCodec | undefined)[] = [];
for (const codec of Object.values(codecs)) byNumber[codec.number] = codec as unknown as AnyCodec;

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
    const codec = codecs[message.type] as unknown as AnyCodec;
    if (message.suspect) writer.byte(SUSPECT);
    writer.byte(codec.number).number(message.from).number(message.to).number(message.term);
    codec.write(writer, message, this.#sections);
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
  const codec = byNumber[number];
  if (codec === undefined) {
    throw new QuorateError('malformed-message', `unknown message type ${number}`);
  }
  const message = codec.read(reader, {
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
