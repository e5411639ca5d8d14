/**
 * Specialized encoders for hot-path responses: key-value pairs, events and their containers. The
 * generated code is an order of magnitude slower. A property test checks that the two agree.
 *
 * A protobuf field is a varint tag followed by a varint or length-prefixed bytes. Nested messages
 * need their length first, so sizes are computed before writing. Zero values are omitted.
 */

import { int64Bytes, numberBytes, writeNumber } from '../../base/binary.ts';
import { ByteSlab } from '../../base/byte-slab.ts';
import { prefixBytes } from '../../grpc/frame.ts';
import { paddingBytes } from '../../mvcc/key-pages.ts';
import { eachPair } from '../../mvcc/pair-bytes.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import type * as pb from '../proto/gen/etcdserverpb/rpc_pb.ts';
import type * as mvccpb from '../proto/gen/mvccpb/kv_pb.ts';

/** The varint size of a 64-bit integer. Negative values take ten bytes. */
function varintBytes(value: bigint): number {
  const exact = Number(value);
  // Fast path: almost all values fit in 31 bits, where bitwise operators are cheap.
  if (exact >= 0 && exact < 2 ** 31) return lengthBytes(exact);
  return exact >= 0 && exact < 2 ** 53 ? numberBytes(exact) : int64Bytes(value);
}

function lengthBytes(length: number): number {
  return length < 128 ? 1 : length < 16_384 ? 2 : length < 2_097_152 ? 3 : length < 2 ** 28 ? 4 : 5;
}

/** The size of a numeric field with a one-byte tag. Zero values are omitted. */
const numberField = (value: bigint): number => (value === 0n ? 0 : 1 + varintBytes(value));
const boolField = (value: boolean): number => (value ? 2 : 0);
const bytesField = ({ length }: Uint8Array): number =>
  length === 0 ? 0 : 1 + lengthBytes(length) + length;
/** The size of a message field with its tag and length, which are written even if it is empty. */
const messageField = (size: number): number => 1 + lengthBytes(size) + size;

/**
 * Small messages share a buffer, because allocating one each costs more than encoding. Shared
 * buffers are small, because a single unsent message retains the whole buffer.
 */
const sharedMessageBytesMax = 1_024;
const slab = new ByteSlab();

function capacityFor(size: number): Uint8Array {
  return size > sharedMessageBytesMax ? new Uint8Array(size) : slab.take(size);
}

/** Writes into a buffer of exactly the right size. */
class FieldWriter {
  readonly buffer: Uint8Array;
  #at: number;

  /** @param from the offset at which writing starts */
  constructor(buffer: Uint8Array, from = 0) {
    this.buffer = buffer;
    this.#at = from;
  }

  /** Creates a writer for a message of this size, reserving space for the gRPC prefix. */
  static ofSize(size: number): FieldWriter {
    return new FieldWriter(capacityFor(prefixBytes + size), prefixBytes);
  }

  /** The written bytes, without the reserved prefix. */
  get message(): Uint8Array {
    return this.buffer.subarray(prefixBytes, this.#at);
  }

  get at(): number {
    return this.#at;
  }

  number(tag: number, value: bigint): void {
    if (value === 0n) return;
    this.buffer[this.#at++] = tag;
    const exact = Number(value);
    if (exact > 0 && exact < 2 ** 53) return this.#varint(exact);
    let rest = BigInt.asUintN(64, value);
    while (rest >= 128n) {
      this.buffer[this.#at++] = Number(rest & 127n) | 128;
      rest >>= 7n;
    }
    this.buffer[this.#at++] = Number(rest);
  }

  bool(tag: number, value: boolean): void {
    if (!value) return;
    this.buffer[this.#at++] = tag;
    this.buffer[this.#at++] = 1;
  }

  bytes(tag: number, value: Uint8Array): void {
    if (value.length === 0) return;
    this.open(tag, value.length);
    this.buffer.set(value, this.#at);
    this.#at += value.length;
  }

  /** Writes pre-encoded fields. */
  raw(bytes: Uint8Array): void {
    this.buffer.set(bytes, this.#at);
    this.#at += bytes.length;
  }

  /** Writes the tag and length of a nested message. */
  open(tag: number, size: number): void {
    this.buffer[this.#at++] = tag;
    this.#varint(size);
  }

  #varint(value: number): void {
    this.#at = writeNumber(this.buffer, this.#at, value);
  }
}

/** Tags for varint fields (wire type 0) and length-delimited fields (wire type 2). */
const varint = (field: number): number => field << 3;
const delimited = (field: number): number => (field << 3) | 2;

/** Caches the encoded cluster and member ids, which are the same in every response. */
let lastMember: { clusterId: bigint; memberId: bigint; bytes: Uint8Array } = {
  clusterId: 0n,
  memberId: 0n,
  bytes: new Uint8Array(0),
};

function memberBytes({ clusterId, memberId }: pb.ResponseHeader): Uint8Array {
  // Headers inside a transaction have no ids, and must not evict the cached ones.
  if (clusterId === 0n && memberId === 0n) return noBytes;
  if (lastMember.clusterId !== clusterId || lastMember.memberId !== memberId) {
    const writer = FieldWriter.ofSize(numberField(clusterId) + numberField(memberId));
    writer.number(varint(1), clusterId);
    writer.number(varint(2), memberId);
    lastMember = { clusterId, memberId, bytes: writer.message };
  }
  return lastMember.bytes;
}

function headerSize(header: pb.ResponseHeader): number {
  const { revision, raftTerm } = header;
  return memberBytes(header).length + numberField(revision) + numberField(raftTerm);
}

const headerField = (header: pb.ResponseHeader | undefined): number =>
  header === undefined ? 0 : messageField(headerSize(header));

function writeHeader(writer: FieldWriter, header: pb.ResponseHeader | undefined): void {
  if (header === undefined) return;
  writer.open(delimited(1), headerSize(header));
  writer.raw(memberBytes(header));
  writer.number(varint(3), header.revision);
  writer.number(varint(4), header.raftTerm);
}

function keyValueSize(kv: mvccpb.KeyValue): number {
  return (
    bytesField(kv.key) +
    numberField(kv.createRevision) +
    numberField(kv.modRevision) +
    numberField(kv.version) +
    bytesField(kv.value) +
    numberField(kv.lease)
  );
}

function writeKeyValue(
  writer: FieldWriter,
  field: number,
  kv: mvccpb.KeyValue,
  size = keyValueSize(kv),
): void {
  writer.open(delimited(field), size);
  writer.bytes(delimited(1), kv.key);
  writer.number(varint(2), kv.createRevision);
  writer.number(varint(3), kv.modRevision);
  writer.number(varint(4), kv.version);
  writer.bytes(delimited(5), kv.value);
  writer.number(varint(6), kv.lease);
}

const keyValueField = (kv: mvccpb.KeyValue | undefined): number =>
  kv === undefined ? 0 : messageField(keyValueSize(kv));

function keyValuesField(kvs: readonly mvccpb.KeyValue[]): number {
  let size = 0;
  for (const kv of kvs) size += keyValueField(kv);
  return size;
}

/**
 * Each range response's pre-encoded key-value pairs, with free space before and after them: see
 * `mvcc/key-pages.ts`.
 */
const pairsOf = new WeakMap<object, Uint8Array>();

/** Attaches pre-encoded pairs to a response, which is then sent from that buffer. */
export function keepPairs(response: pb.RangeResponse, bytes: Uint8Array): void {
  pairsOf.set(response, bytes);
}

/** Iterates over a response's pre-encoded pairs, if it has any. */
export function pairsIn(response: object): Iterable<KeyValue> | undefined {
  const bytes = pairsOf.get(response);
  return bytes && eachPair(bytes, paddingBytes, bytes.length - paddingBytes);
}

/** The size of the pre-encoded pairs in a range or transaction response, or 0 if it has none. */
export function largeBytesOf(response: { readonly $typeName: string }): number {
  if (response.$typeName !== 'etcdserverpb.TxnResponse') {
    return pairsOf.get(response)?.length ?? 0;
  }
  const { responses } = response as pb.TxnResponse;
  return responses.reduce(
    (sum, { response: { value } }) => sum + (value ? largeBytesOf(value) : 0),
    0,
  );
}

/**
 * Writes the response's other fields into the free space around its pre-encoded key-value pairs.
 */
function surround({ header, more, count }: pb.RangeResponse, bytes: Uint8Array): Uint8Array {
  const from = paddingBytes - headerField(header);
  writeHeader(new FieldWriter(bytes, from), header);
  const behind = new FieldWriter(bytes, bytes.length - paddingBytes);
  behind.bool(varint(3), more);
  behind.number(varint(4), count);
  return bytes.subarray(from, behind.at);
}

/** Encodes a RangeResponse. */
export function encodeRangeResponse(response: pb.RangeResponse): Uint8Array {
  const pairs = pairsOf.get(response);
  if (pairs !== undefined) return surround(response, pairs);
  const { header, kvs, more, count } = response;
  let size = headerField(header) + boolField(more) + numberField(count);
  // Compute each size only once, since there may be thousands.
  const sizes = new Uint32Array(kvs.length);
  for (let at = 0; at < kvs.length; at++) {
    const each = keyValueSize(kvs[at]!);
    sizes[at] = each;
    size += messageField(each);
  }
  const writer = FieldWriter.ofSize(size);
  writeHeader(writer, header);
  for (let at = 0; at < kvs.length; at++) writeKeyValue(writer, 2, kvs[at]!, sizes[at]);
  writer.bool(varint(3), more);
  writer.number(varint(4), count);
  return writer.message;
}

/** Encodes a PutResponse. */
export function encodePutResponse({ header, prevKv }: pb.PutResponse): Uint8Array {
  const writer = FieldWriter.ofSize(headerField(header) + keyValueField(prevKv));
  writeHeader(writer, header);
  if (prevKv !== undefined) writeKeyValue(writer, 2, prevKv);
  return writer.message;
}

/** Encodes a DeleteRangeResponse. */
export function encodeDeleteRangeResponse(response: pb.DeleteRangeResponse): Uint8Array {
  const { header, deleted, prevKvs } = response;
  const size = headerField(header) + numberField(deleted) + keyValuesField(prevKvs);
  const writer = FieldWriter.ofSize(size);
  writeHeader(writer, header);
  writer.number(varint(2), deleted);
  for (const kv of prevKvs) writeKeyValue(writer, 3, kv);
  return writer.message;
}

/** The ResponseOp field number for each response type. */
const operationFields = {
  responseRange: 1,
  responsePut: 2,
  responseDeleteRange: 3,
  responseTxn: 4,
} as const;

function encodeOperationResponse({ response }: pb.ResponseOp): Uint8Array {
  switch (response.case) {
    case 'responseRange':
      return encodeRangeResponse(response.value);
    case 'responsePut':
      return encodePutResponse(response.value);
    case 'responseDeleteRange':
      return encodeDeleteRangeResponse(response.value);
    case 'responseTxn':
      return encodeTxnResponse(response.value);
    default:
      return new Uint8Array(0);
  }
}

/** Encodes a TxnResponse. Nested responses are encoded first, since some are pre-encoded. */
export function encodeTxnResponse({ header, succeeded, responses }: pb.TxnResponse): Uint8Array {
  const inner = responses.map(encodeOperationResponse);
  let size = headerField(header) + boolField(succeeded);
  for (const [at, bytes] of inner.entries()) {
    size += messageField(operationSize(responses[at]!, bytes));
  }
  const writer = FieldWriter.ofSize(size);
  writeHeader(writer, header);
  writer.bool(varint(2), succeeded);
  for (const [at, bytes] of inner.entries()) {
    const operation = responses[at]!;
    writer.open(delimited(3), operationSize(operation, bytes));
    if (operation.response.case === undefined) continue;
    writer.open(delimited(operationFields[operation.response.case]), bytes.length);
    writer.raw(bytes);
  }
  return writer.message;
}

function operationSize({ response }: pb.ResponseOp, bytes: Uint8Array): number {
  return response.case === undefined ? 0 : messageField(bytes.length);
}

function eventSize({ type, kv, prevKv }: mvccpb.Event): number {
  return boolField(type !== 0) + keyValueField(kv) + keyValueField(prevKv);
}

/** Encodes the events of a WatchResponse separately, so that many watchers can share them. */
export function encodeEvents(events: readonly mvccpb.Event[]): Uint8Array {
  if (events.length === 0) return noBytes;
  let size = 0;
  for (const event of events) size += messageField(eventSize(event));
  const writer = new FieldWriter(new Uint8Array(size));
  for (const event of events) {
    writer.open(delimited(11), eventSize(event));
    // The only non-zero event type is DELETE, which is 1.
    writer.bool(varint(1), event.type !== 0);
    if (event.kv !== undefined) writeKeyValue(writer, 2, event.kv);
    if (event.prevKv !== undefined) writeKeyValue(writer, 3, event.prevKv);
  }
  return writer.buffer;
}

/** A WatchResponse whose events may be pre-encoded: see {@link encodeEvents}. */
export interface EncodableWatchResponse extends pb.WatchResponse {
  readonly encodedEvents?: Uint8Array;
}

const text = new TextEncoder();
const noBytes = new Uint8Array(0);

/** Caches the last encoded header, which all watch responses of one event loop turn share. */
let lastHeader: { header: pb.ResponseHeader | undefined; bytes: Uint8Array } = {
  header: undefined,
  bytes: noBytes,
};

function headerBytes(header: pb.ResponseHeader | undefined): Uint8Array {
  if (lastHeader.header !== header) {
    const writer = new FieldWriter(new Uint8Array(headerField(header)));
    writeHeader(writer, header);
    lastHeader = { header, bytes: writer.buffer };
  }
  return lastHeader.bytes;
}

/** Encodes a WatchResponse. Headers are cached by identity, so they must not be mutated. */
export function encodeWatchResponse(response: EncodableWatchResponse): Uint8Array {
  const { watchId, created, canceled, compactRevision, fragment } = response;
  const header = headerBytes(response.header);
  const reason = response.cancelReason === '' ? noBytes : text.encode(response.cancelReason);
  const events = response.encodedEvents ?? encodeEvents(response.events);
  const writer = FieldWriter.ofSize(
    header.length +
      numberField(watchId) +
      boolField(created) +
      boolField(canceled) +
      numberField(compactRevision) +
      bytesField(reason) +
      boolField(fragment) +
      events.length,
  );
  writer.raw(header);
  writer.number(varint(2), watchId);
  writer.bool(varint(3), created);
  writer.bool(varint(4), canceled);
  writer.number(varint(5), compactRevision);
  writer.bytes(delimited(6), reason);
  writer.bool(varint(7), fragment);
  writer.raw(events);
  return writer.message;
}
