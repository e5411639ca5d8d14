/**
 * Decodes memberlist messages. Fields may be in any order, and unknown ones are skipped for forward
 * compatibility. A message is malformed if a value is out of range or the fields that identify its
 * subject are missing.
 */

import { formatIp, readAnnounced } from './ip.ts';
import {
  type AckMessage,
  type AliveMessage,
  type DeadMessage,
  type ErrorMessage,
  type IndirectPingMessage,
  messageTypes,
  type NackMessage,
  type PacketMessage,
  type PingMessage,
  type ProbeSource,
  type PushPullNode,
  type SuspectMessage,
  wireStates,
} from './messages.ts';
import {
  type Fields,
  flag,
  raw,
  readFields,
  textUpTo,
  uint,
  uint8,
  uint16,
  uint32,
} from './msgpack-fields.ts';
import { MsgpackReader } from './msgpack-reader.ts';
import { WireError } from './wire-error.ts';

/** The maximum size of a received member name. */
export const nameBytesMax = 512;
/** The protocol's fixed limit on a member's metadata. */
const metaBytesMax = 512;
const errorBytesMax = 4_096;
const noBytes: Uint8Array = new Uint8Array(0);

const nameText = textUpTo(nameBytesMax);

/** The union of all message fields. */
const messageFields = {
  Addr: raw,
  Error: textUpTo(errorBytesMax),
  From: nameText,
  Incarnation: uint32,
  Meta: readMeta,
  Nack: flag,
  Name: nameText,
  Node: nameText,
  Payload: raw,
  Port: uint16,
  SeqNo: uint32,
  SourceAddr: raw,
  SourceNode: nameText,
  SourcePort: uint16,
  State: uint8,
  Target: raw,
  Vsn: raw,
};

function readMeta(reader: MsgpackReader): Uint8Array {
  const meta = reader.raw();
  if (meta.length > metaBytesMax) throw new WireError('meta-too-large');
  return meta;
}

function present<T>(value: T | undefined): T {
  if (value === undefined) throw new WireError('field-missing');
  return value;
}

function sourceOf(fields: Fields<typeof messageFields>): { source: ProbeSource } | undefined {
  if (!fields.SourceAddr?.length || !fields.SourcePort) return undefined;
  const address = { host: formatIp(fields.SourceAddr), port: fields.SourcePort };
  return { source: { address, name: fields.SourceNode ?? '' } };
}

/** Decodes one unwrapped packet message. `bytes` starts with the type byte. */
export function decodePacketMessage(bytes: Uint8Array): PacketMessage {
  const reader = new MsgpackReader(bytes, 1);
  switch (bytes[0]) {
    case messageTypes.ping:
      return decodePing(reader);
    case messageTypes.indirectPing:
      return decodeIndirectPing(reader);
    case messageTypes.ack:
      return decodeAck(reader);
    case messageTypes.suspect:
      return { type: 'suspect', ...decodeAccusation(reader) } satisfies SuspectMessage;
    case messageTypes.alive:
      return decodeAlive(reader);
    case messageTypes.dead:
      return { type: 'dead', ...decodeAccusation(reader) } satisfies DeadMessage;
    case messageTypes.user:
      return { type: 'user', payload: reader.rest() };
    case messageTypes.nack:
      return {
        type: 'nack',
        sequence: present(readFields(reader, messageFields).SeqNo),
      } satisfies NackMessage;
    default:
      throw new WireError('unknown-message-type');
  }
}

/** Decodes the body of a ping. Over TCP, the type byte has already been read. */
export function decodePing(reader: MsgpackReader): PingMessage {
  const fields = readFields(reader, messageFields);
  return {
    type: 'ping',
    sequence: present(fields.SeqNo),
    node: fields.Node ?? '',
    ...sourceOf(fields),
  };
}

function decodeIndirectPing(reader: MsgpackReader): IndirectPingMessage {
  const fields = readFields(reader, messageFields);
  return {
    type: 'indirect-ping',
    sequence: present(fields.SeqNo),
    target: { host: formatIp(present(fields.Target)), port: fields.Port ?? 0 },
    node: fields.Node ?? '',
    nack: fields.Nack ?? false,
    ...sourceOf(fields),
  };
}

/** Decodes the body of an ack. */
export function decodeAck(reader: MsgpackReader): AckMessage {
  const fields = readFields(reader, messageFields);
  return { type: 'ack', sequence: present(fields.SeqNo), payload: fields.Payload };
}

/** Decodes the body of an error, which a peer may send instead of a push/pull response. */
export function decodeError(reader: MsgpackReader): ErrorMessage {
  return { type: 'error', error: readFields(reader, messageFields).Error ?? '' };
}

function decodeAccusation(reader: MsgpackReader) {
  const fields = readFields(reader, messageFields);
  return {
    incarnation: present(fields.Incarnation),
    node: present(fields.Node),
    from: fields.From ?? '',
  };
}

function decodeAlive(reader: MsgpackReader): AliveMessage {
  const fields = readFields(reader, messageFields);
  return {
    type: 'alive',
    incarnation: present(fields.Incarnation),
    node: present(fields.Node),
    ...readAnnounced(present(fields.Addr), fields.Port ?? 0),
    meta: fields.Meta ?? noBytes,
    versions: fields.Vsn ?? noBytes,
  };
}

/** Decodes one member of a push/pull. */
export function decodePushPullNode(reader: MsgpackReader): PushPullNode {
  const fields = readFields(reader, messageFields);
  const state = wireStates[fields.State ?? 0];
  if (state === undefined) throw new WireError('unknown-state');
  return {
    name: present(fields.Name),
    ...readAnnounced(present(fields.Addr), fields.Port ?? 0),
    meta: fields.Meta ?? noBytes,
    incarnation: fields.Incarnation ?? 0,
    state,
    versions: fields.Vsn ?? noBytes,
  };
}

/** Decodes the header that precedes the members of a push/pull. */
export function decodePushPullHeader(reader: MsgpackReader): {
  nodes: number;
  userStateBytes: number;
  join: boolean;
  sender: string | undefined;
} {
  const readers = { Nodes: uint, UserStateLen: uint, Join: flag, QuorateSender: nameText };
  const fields = readFields(reader, readers);
  const { Nodes = 0, UserStateLen = 0, Join = false } = fields;
  return { nodes: Nodes, userStateBytes: UserStateLen, join: Join, sender: fields.QuorateSender };
}

/** The length of a user message over TCP. */
export function decodeUserHeader(reader: MsgpackReader): number {
  return readFields(reader, { UserMsgLen: uint }).UserMsgLen ?? 0;
}

/**
 * Returns a compressed message's payload, still compressed. @throws WireError `unknown-compression`
 */
export function decodeCompressed(reader: MsgpackReader): Uint8Array {
  const { Algo: algorithm = 0, Buf: buffer } = readFields(reader, { Algo: uint, Buf: raw });
  if (algorithm !== 0) throw new WireError('unknown-compression');
  return present(buffer);
}
