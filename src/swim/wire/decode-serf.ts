/**
 * Decodes Serf messages. Fields may be in any order, unknown ones are skipped, and every count is
 * checked against the input size.
 */

import type { Coordinate } from '../coordinate.ts';
import { nameBytesMax } from './decode-messages.ts';
import { formatIp } from './ip.ts';
import {
  flag,
  float,
  raw,
  readFields,
  textUpTo,
  uint,
  uint8,
  uint16,
  uint32,
} from './msgpack-fields.ts';
import { MsgpackReader } from './msgpack-reader.ts';
import {
  type ConflictResponse,
  coordinateVersion,
  type KeyResponse,
  type SerfMessage,
  type SerfState,
  serfTypes,
  tagsMagic,
  type WireFilter,
} from './serf-messages.ts';
import { textOf } from './text.ts';
import { WireError } from './wire-error.ts';

const expressionBytesMax = 1_024;
const messageBytesMax = 4_096;
const dimensionsMax = 64;
/** The maximum length of any list in a push/pull, which bounds decoding time. */
const entriesMax = 131_072;
const nanosecondsPerMs = 1_000_000;
const noBytes: Uint8Array = new Uint8Array(0);

const nameText = textUpTo(nameBytesMax);
const messageText = textUpTo(messageBytesMax);

/** Returns the length of a list or map, or throws if it exceeds the limit. */
function bounded(length: number): number {
  if (length > entriesMax) throw new WireError('too-many-entries');
  return length;
}

/** Decodes a Serf message from a packet. @throws WireError */
export function decodeSerfMessage(bytes: Uint8Array): SerfMessage {
  const reader = new MsgpackReader(bytes);
  const type = reader.byte();
  switch (type) {
    case serfTypes.leave:
    case serfTypes.join:
      return decodeIntent(reader, type);
    case serfTypes.userEvent:
      return decodeUserEvent(reader);
    case serfTypes.query:
      return decodeQuery(reader);
    case serfTypes.queryResponse:
      return decodeQueryResponse(reader);
    case serfTypes.relay:
      return decodeRelay(reader);
    case serfTypes.direct:
      return { type: 'direct', payload: reader.rest() };
    default:
      throw new WireError('unknown-serf-type');
  }
}

function decodeIntent(reader: MsgpackReader, type: number): SerfMessage {
  const fields = readFields(reader, { LTime: uint, Node: nameText, Prune: flag });
  const { LTime: lamportTime = 0, Node: node = '', Prune: prune = false } = fields;
  if (node === '') throw new WireError('field-missing');
  return type === serfTypes.leave
    ? { type: 'leave', lamportTime, node, prune }
    : { type: 'join', lamportTime, node };
}

function decodeUserEvent(reader: MsgpackReader): SerfMessage {
  const fields = readFields(reader, { LTime: uint, Name: messageText, Payload: raw, CC: flag });
  const { LTime = 0, Name = '', Payload = noBytes, CC = false } = fields;
  return { type: 'user-event', lamportTime: LTime, name: Name, payload: Payload, coalesce: CC };
}

function decodeQuery(reader: MsgpackReader): SerfMessage {
  const filters: WireFilter[] = [];
  const fields = readFields(reader, {
    LTime: uint,
    ID: uint32,
    Addr: raw,
    Port: uint16,
    SourceNode: nameText,
    Flags: uint32,
    RelayFactor: uint8,
    Timeout: uint,
    Name: messageText,
    Payload: raw,
    Filters() {
      for (let left = reader.array(); left > 0; left--) filters.push(decodeFilter(reader.raw()));
    },
  });
  return {
    type: 'query',
    lamportTime: fields.LTime ?? 0,
    id: fields.ID ?? 0,
    address: { host: formatIp(fields.Addr ?? noBytes), port: fields.Port ?? 0 },
    sourceNode: fields.SourceNode ?? '',
    filters,
    flags: fields.Flags ?? 0,
    relayFactor: fields.RelayFactor ?? 0,
    timeoutMs: (fields.Timeout ?? 0) / nanosecondsPerMs,
    name: fields.Name ?? '',
    payload: fields.Payload ?? noBytes,
  };
}

/** Decodes one query filter. */
export function decodeFilter(bytes: Uint8Array): WireFilter {
  const reader = new MsgpackReader(bytes);
  const kind = reader.byte();
  if (kind === 0) {
    const names: string[] = [];
    for (let left = reader.array(); left > 0; left--) names.push(reader.string(nameBytesMax));
    return { kind: 'names', names };
  }
  if (kind !== 1) return { kind: 'unknown' };
  const fields = readFields(reader, { Tag: nameText, Expr: textUpTo(expressionBytesMax) });
  return { kind: 'tag', tag: fields.Tag ?? '', expression: fields.Expr ?? '' };
}

function decodeQueryResponse(reader: MsgpackReader): SerfMessage {
  const readers = { LTime: uint, ID: uint32, From: nameText, Flags: uint32, Payload: raw };
  const fields = readFields(reader, readers);
  return {
    type: 'query-response',
    lamportTime: fields.LTime ?? 0,
    id: fields.ID ?? 0,
    from: fields.From ?? '',
    flags: fields.Flags ?? 0,
    payload: fields.Payload ?? noBytes,
  };
}

function decodeRelay(reader: MsgpackReader): SerfMessage {
  const to = { IP: noBytes, Port: 0 };
  const { DestName = '' } = readFields(reader, {
    DestName: nameText,
    DestAddr: () => Object.assign(to, readFields(reader, { IP: raw, Port: uint16 })),
  });
  const address = { host: formatIp(to.IP), port: to.Port };
  return { type: 'relay', address, name: DestName, inner: reader.rest() };
}

/** Decodes Serf's part of a push/pull. `bytes` starts with the type byte. */
export function decodeSerfState(bytes: Uint8Array): SerfState {
  const reader = new MsgpackReader(bytes);
  if (reader.byte() !== serfTypes.pushPull) throw new WireError('unknown-serf-type');
  const statusTimes = new Map<string, number>();
  const leftMembers: string[] = [];
  const events: SerfState['events'][number][] = [];
  const fields = readFields(reader, {
    LTime: uint,
    EventLTime: uint,
    QueryLTime: uint,
    QuorateShared: raw,
    StatusLTimes() {
      for (let left = bounded(reader.map()); left > 0; left--) {
        statusTimes.set(reader.string(nameBytesMax), reader.uint());
      }
    },
    LeftMembers() {
      for (let left = bounded(reader.array()); left > 0; left--) {
        leftMembers.push(reader.string(nameBytesMax));
      }
    },
    Events() {
      for (let left = bounded(reader.array()); left > 0; left--) readEvents(reader, events);
    },
  });
  const { LTime: lamportTime = 0, EventLTime: eventTime = 0, QueryLTime: queryTime = 0 } = fields;
  const shared = fields.QuorateShared;
  return { lamportTime, statusTimes, leftMembers, eventTime, events, queryTime, shared };
}

/** The events of one Lamport time. */
function readEvents(reader: MsgpackReader, events: SerfState['events'][number][]): void {
  const ofThisTime: { name: string; payload: Uint8Array }[] = [];
  const { LTime: lamportTime = 0 } = readFields(reader, {
    LTime: uint,
    Events() {
      for (let left = reader.array(); left > 0; left--) {
        const event = readFields(reader, { Name: messageText, Payload: raw });
        ofThisTime.push({ name: event.Name ?? '', payload: event.Payload ?? noBytes });
      }
    },
  });
  for (const event of ofThisTime) events.push({ lamportTime, ...event });
}

/** Decodes a member's tags. In the oldest Serf format, the metadata is just the `role` tag. */
export function decodeTags(meta: Uint8Array): ReadonlyMap<string, string> {
  const tags = new Map<string, string>();
  const reader = new MsgpackReader(meta);
  if (meta.length === 0) return tags;
  if (meta[0] !== tagsMagic) {
    tags.set('role', textOf(meta));
    return tags;
  }
  reader.byte();
  for (let left = reader.map(); left > 0; left--) {
    tags.set(reader.string(nameBytesMax), reader.string(nameBytesMax));
  }
  return tags;
}

/**
 * Decodes the coordinate in an ack payload, or returns `undefined` if there is no supported one.
 */
export function decodeCoordinate(payload: Uint8Array): Coordinate | undefined {
  const reader = new MsgpackReader(payload);
  if (payload.length === 0 || reader.byte() !== coordinateVersion) return undefined;
  const vector: number[] = [];
  const fields = readFields(reader, {
    Adjustment: float,
    Error: float,
    Height: float,
    Vec() {
      const dimensions = reader.array();
      if (dimensions > dimensionsMax) throw new WireError('too-many-dimensions');
      for (let left = dimensions; left > 0; left--) vector.push(reader.float());
    },
  });
  const { Error: error = 0, Adjustment: adjustment = 0, Height: height = 0 } = fields;
  return { vector, error, adjustment, height };
}

/** Decodes the key in a key query's payload. It is empty for a list request. */
export function decodeKeyRequest(payload: Uint8Array): Uint8Array {
  const reader = new MsgpackReader(payload);
  if (reader.byte() !== serfTypes.keyRequest) throw new WireError('unknown-serf-type');
  return readFields(reader, { Key: raw }).Key ?? noBytes;
}

export function decodeKeyResponse(payload: Uint8Array): KeyResponse {
  const reader = new MsgpackReader(payload);
  if (reader.byte() !== serfTypes.keyResponse) throw new WireError('unknown-serf-type');
  const keys: string[] = [];
  const fields = readFields(reader, {
    Result: flag,
    Message: messageText,
    PrimaryKey: nameText,
    Keys() {
      for (let left = reader.array(); left > 0; left--) keys.push(reader.string(nameBytesMax));
    },
  });
  const { Result: result = false, Message: message = '', PrimaryKey: primaryKey = '' } = fields;
  return { result, message, keys, primaryKey };
}

export function decodeConflictResponse(payload: Uint8Array): ConflictResponse {
  const reader = new MsgpackReader(payload);
  if (reader.byte() !== serfTypes.conflictResponse) throw new WireError('unknown-serf-type');
  const fields = readFields(reader, { Name: nameText, Addr: raw, Port: uint16 });
  const { Name: name = '', Addr: ip = noBytes, Port: port = 0 } = fields;
  return { name, address: { host: formatIp(ip), port } };
}
