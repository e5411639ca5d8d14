/** What the two released message encodings share: `message.ts` and `engine/peers/message-codec.ts`. */
import type { ByteReader, ByteWriter } from '../../base/binary.ts';
import type { Envelope, Message, MessageType } from '../message.ts';

/**
 * Both encodings number these types by position, and have other uses for the numbers that follow. A
 * new type therefore needs a number of its own in each.
 */
export const messageTypes: readonly MessageType[] = [
  'append',
  'append-reply',
  'vote',
  'vote-reply',
  'pre-vote',
  'pre-vote-reply',
  'heartbeat',
  'heartbeat-reply',
  'snapshot',
  'timeout-now',
  'forward',
  'read-index',
  'read-index-reply',
  'transfer',
  'quiesce',
  'quiesce-reply',
];

export const typePositions = new Map(messageTypes.map((type, at) => [type, at]));

/** The messages whose fields have the same layout in both encodings. */
type Shared = Exclude<Message, { type: 'append' | 'append-reply' | 'snapshot' | 'forward' }>;

export function writeSharedFields(writer: ByteWriter, message: Shared): void {
  switch (message.type) {
    case 'vote':
    case 'pre-vote':
      writer.number(message.lastIndex).number(message.lastTerm);
      writer.flag(message.transfer).number(message.priority).number(message.incarnation);
      return;
    case 'vote-reply':
    case 'pre-vote-reply':
      writer.flag(message.granted).number(message.incarnation);
      writer.number(message.commit.term).number(message.commit.index);
      return;
    case 'heartbeat':
      writer.number(message.commit).number(message.round);
      return;
    case 'heartbeat-reply':
      writer.number(message.round);
      return;
    case 'timeout-now':
      return;
    case 'read-index':
      writer.number(message.incarnation).number(message.readId);
      return;
    case 'read-index-reply':
      writer.number(message.incarnation).number(message.readId).number(message.index);
      return;
    case 'transfer':
      writer.number(message.target);
      return;
    case 'quiesce':
      writer.number(message.commit);
      return;
    case 'quiesce-reply':
      writer.flag(message.agreed);
  }
}

export function readSharedFields(
  reader: ByteReader,
  type: Shared['type'],
  { from, to, term }: Envelope,
): Shared {
  switch (type) {
    case 'vote':
    case 'pre-vote': {
      const lastIndex = reader.number();
      const lastTerm = reader.number();
      const transfer = reader.flag();
      const priority = reader.number();
      const incarnation = reader.number();
      return { type, from, to, term, lastIndex, lastTerm, transfer, priority, incarnation };
    }
    case 'vote-reply':
    case 'pre-vote-reply': {
      const granted = reader.flag();
      const incarnation = reader.number();
      const commit = { term: reader.number(), index: reader.number() };
      return { type, from, to, term, granted, incarnation, commit };
    }
    case 'heartbeat':
      return { type, from, to, term, commit: reader.number(), round: reader.number() };
    case 'heartbeat-reply':
      return { type, from, to, term, round: reader.number() };
    case 'timeout-now':
      return { type, from, to, term };
    case 'read-index':
      return { type, from, to, term, incarnation: reader.number(), readId: reader.number() };
    case 'read-index-reply': {
      const incarnation = reader.number();
      const readId = reader.number();
      return { type, from, to, term, incarnation, readId, index: reader.number() };
    }
    case 'transfer':
      return { type, from, to, term, target: reader.number() };
    case 'quiesce':
      return { type, from, to, term, commit: reader.number() };
    case 'quiesce-reply':
      return { type, from, to, term, agreed: reader.flag() };
  }
}
