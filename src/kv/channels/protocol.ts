/**
 * The messages between a store and the leader's channel hub. None is ever logged. A store has one session,
 * with at most one `channelSend` and one `channelPoll` in flight, and each direction is a stream of entries.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { ownFields } from '../../base/prototypes.ts';
import { internalMark } from '../../primitives/record-keys.ts';

export const entryKinds = {
  message: 0,
  /** Messages of the channel were dropped here. */
  gap: 1,
  /** The hub echoes it, which marks where the subscription starts. */
  subscribe: 2,
  unsubscribe: 3,
  /** In the response to a send: the caller lacks access for the entry at the index `id`. */
  denied: 4,
} as const;

/** Never reuse a number: 2 is retired. */
export const statuses = { ok: 0, unknownSession: 1 } as const;

export interface Entry {
  readonly kind: number;
  /** The escaped name. */
  readonly channel: string;
  /** With `subscribe`, the subscriber. */
  readonly id: number;
  readonly body: Uint8Array;
}

export interface Packet {
  /** A request's message kind, or a response's status. */
  readonly type: number;
  /** A send without one opens a session. */
  readonly session: string;
  /** A send's sequence number, the pages received before a poll, or the messages dropped before a page. */
  readonly count: number;
  readonly waitMs: number;
  readonly entries: readonly Entry[];
}

export const messageBytesMax = 2 ** 20;
/** The cap of each queue: at the publisher, at the hub for each store, and at each subscriber. */
export const queueBytesMax = 16 * 2 ** 20;
/** The cap in each direction of a link between members, so that Raft never queues behind more. */
export const inFlightBytesMax = 2 * 2 ** 20;
export const subscriptionsMax = 100_000;
/** A packet has gaps, and then either one entry or up to this size. */
export const pageBytesMax = 256 * 1024;
export const leadingGapsMax = 64;
/** As the channel of a gap: there were too many to name. */
export const anyChannel = '';

const entryBytes = 256;
const nameBytesMax = 1_024;
const entriesMax = leadingGapsMax + pageBytesMax / entryBytes;
/** A name can take three times its size, once it is escaped. */
const requestBytesMax = messageBytesMax + (leadingGapsMax + 2) * (3 * nameBytesMax + entryBytes);
const noBody = new Uint8Array();

export const marker = (kind: number, channel: string, id = 0): Entry => ({
  kind,
  channel,
  id,
  body: noBody,
});

/** Includes the entry's own objects, so that a cap also bounds empty messages. */
export const sizeOf = ({ channel, body }: Entry): number =>
  entryBytes + channel.length + body.length;

/** Losing a shared cache's message costs only a hit, so those must not displace other messages. */
export const isOfCache = ({ channel }: Entry): boolean => channel.includes(internalMark);

export function encodePacket(packet: Partial<Packet>): Uint8Array {
  const {
    type = statuses.ok,
    session = '',
    count = 0,
    waitMs = 0,
    entries = [],
  } = ownFields(packet);
  const bytes = entries.reduce(
    (sum, each) => sum + 12 + each.channel.length + each.body.length,
    48,
  );
  const writer = ByteWriter.pooled(bytes).byte(type).text(session).number(count).number(waitMs);
  writer.number(entries.length);
  for (const { kind, channel, id, body } of entries)
    writer.byte(kind).text(channel).number(id).bytes(body);
  return writer.finish();
}

/** @throws QuorateError `malformed-message`, `request-too-large` */
export function decodePacket(bytes: Uint8Array): Packet {
  const reader = new ByteReader(bytes);
  const header = {
    type: reader.byte(),
    session: reader.text(),
    count: reader.number(),
    waitMs: reader.number(),
  };
  const length = reader.count(4);
  checkSize('entries in a channel request', length, entriesMax);
  const entries = Array.from({ length }, () => ({
    kind: reader.byte(),
    channel: reader.text(),
    id: reader.number(),
    // A queued view would retain the whole packet.
    body: new Uint8Array(reader.bytes()),
  }));
  reader.end();
  return { ...header, entries };
}

/**
 * Decodes what a client has sent, and rejects as a whole what a store would not send.
 *
 * @throws QuorateError `request-too-large`, `malformed-message`
 */
export function decodeRequest(bytes: Uint8Array): Packet {
  checkSize('bytes in a channel request', bytes.length, requestBytesMax);
  const packet = decodePacket(bytes);
  for (const { kind, channel, body } of packet.entries) {
    checkSize('bytes in a channel message', body.length, messageBytesMax);
    const name = channel.includes('%') ? channel.replace(/%[0-9A-F]{2}/g, '%') : channel;
    checkSize("bytes in a channel's name", name.length, nameBytesMax);
    const isNamed = channel === anyChannel ? kind === entryKinds.gap : !channel.includes('/');
    const hasStrayBody = kind !== entryKinds.message && body.length > 0;
    if (kind > entryKinds.unsubscribe || !isNamed || hasStrayBody)
      throw new QuorateError('malformed-message', `a channel entry of kind ${kind} is invalid`);
  }
  return packet;
}

function checkSize(what: string, size: number, max: number): void {
  if (size > max)
    throw new QuorateError('request-too-large', `${size} ${what} exceed the limit of ${max}`);
}
