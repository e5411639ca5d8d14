/**
 * The messages between a store client and a member. Every transport carries the same bytes: a kind, a
 * JSON header and binary values. The log stores a command batch as it was received.
 */

import { ByteReader, ByteWriter, numberBytes } from '../../base/binary.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { parseJson, stringifyJson } from '../../base/json.ts';
import { ordinary } from '../../base/prototypes.ts';
import * as is from '../shape.ts';
import { JobUnpacker, packedMark } from './packed-jobs.ts';

export const messageKinds = {
  response: 0,
  status: 1,
  finalize: 2,
  commands: 3,
  queries: 4,
  poll: 5,
  /** Many waits in one long poll (see wait-protocol.ts). */
  waits: 6,
  /** See kv/channels/protocol.ts. */
  channelSend: 7,
  channelPoll: 8,
  /** What uses the space. */
  usage: 9,
} as const;

/** Whether the member may hold this request until it has something to report. */
export function isLongPoll(request: Uint8Array): boolean {
  const kind = request[0];
  return (
    kind === messageKinds.poll || kind === messageKinds.waits || kind === messageKinds.channelPoll
  );
}

export function isForChannels(request: Uint8Array): boolean {
  return request[0] === messageKinds.channelSend || request[0] === messageKinds.channelPoll;
}

/**
 * A call: the operation's name, its arguments, and how many of the message's blobs belong to it.
 */
export type WireCall = readonly [name: string, args: unknown, blobs: number];

export const callShape = (value: unknown): value is WireCall =>
  Array.isArray(value) && is.text(value[0]) && is.count(value[2]);

/** The most calls in one batch, which bounds the time to apply a log entry. */
export const batchCallsMax = 1_000;

/** Stands for a call that equals the one before it, so the calls on a hot key are parsed once. */
export const sameCall = 0;

/**
 * Validates a list of calls, and replaces each {@link sameCall} with the call that it stands for.
 */
function callsShape(value: unknown): value is readonly WireCall[] {
  if (!Array.isArray(value) || value.length > batchCallsMax) return false;
  for (let at = 0; at < value.length; at++) {
    if (value[at] === sameCall && at > 0) value[at] = value[at - 1];
    else if (!callShape(value[at])) return false;
  }
  return true;
}

/** Like {@link callsShape}, but first replaces each packed command with its calls. */
function packedCallsShape(value: unknown): value is readonly WireCall[] {
  if (!Array.isArray(value) || value.length > batchCallsMax) return false;
  if (!value.some(isPacked)) return callsShape(value);
  const unpacker = new JobUnpacker();
  for (const each of value.splice(0)) {
    if (!isPacked(each)) value.push(each);
    else if (!unpacker.unpack(each, value)) return false;
  }
  return callsShape(value);
}

const isPacked = (call: unknown): call is unknown[] =>
  Array.isArray(call) && call[0] === packedMark;

/**
 * The most batches that a client has in flight. The store keeps the results of that many for
 * retries.
 */
export const batchesInFlightMax = 8;
/** The same for the parts of a heavy batch, with release 0.4. */
export const partsInFlightMax = 24;

const commandsFields = {
  client: is.name,
  /** Grows with each batch. A retry repeats its number. */
  sequence: is.count,
  /** A cluster time that the client saw before it first sent this batch. */
  sinceMs: is.count,
  calls: callsShape,
};

const pipelinedFields = {
  ...commandsFields,
  /**
   * How many of the preceding batches are still in flight. If present, this batch runs only if the
   * previous one ran last and ran completely. Otherwise it returns no results.
   */
  unacknowledged: is.optional(is.between(1, partsInFlightMax - 1)),
};

export const commandsShape = is.object({ ...pipelinedFields, calls: packedCallsShape });

/** The shape of a batch before release 0.10. */
export const unpackedShape = is.object(pipelinedFields);

/** The shape of a batch before release 0.4. */
export const unpipelinedShape = is.object(commandsFields);

export const queriesShape = is.object({ calls: callsShape, waitMs: is.optional(is.duration) });

export interface WireError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly details?: Readonly<Record<string, unknown>>;
  /** The call took effect, but its result cannot be returned. */
  readonly maybeApplied?: true;
}

export type WireResult = readonly [value: unknown, revision: number, blobs: number] | WireError;

/**
 * Tests for an array, which is cheaper than looking for `code` along an array's prototype chain.
 */
export const isWireError = (result: WireResult): result is WireError => !Array.isArray(result);

/** The error that the caller gets for a rejected call. */
export function errorOf({ code, message, details = {}, maybeApplied }: WireError): QuorateError {
  return new QuorateError(code, message, {
    details: ordinary(details),
    maybeApplied: maybeApplied === true,
  });
}

export interface Response {
  /**
   * False if the store no longer runs native commands, because the cluster was restored or
   * recreated since the client checked. Nothing was applied.
   */
  readonly finalized?: false;
  readonly nowMs: number;
  /**
   * Absent if a command batch is too old to be checked for duplicates. Shorter than the request if the
   * remaining calls did not fit: they did not run, and the client sends them again.
   */
  readonly results?: readonly WireResult[];
}

export interface Status {
  /** `finalizable`: native commands stay off until `finalize()` converts the data of release 0.2. */
  readonly mode: 'finalizable' | 'native';
  readonly nowMs: number;
  /** The writes after this revision were timed by the clock that gave `nowMs`. */
  readonly clockSinceRevision?: number;
  readonly requestBytesMax: number;
  /** The features that every member supports. */
  readonly features?: readonly string[];
  /** Existing data is still being converted. */
  readonly migrating: boolean;
  /** The store has just recovered, so a claim must reach the bucket before its handler runs. */
  readonly flushesClaims?: true;
  /** Only with `cluster`: whether it has `recover: 'auto'`, and so can lose writes without an operator. */
  readonly recoversAutomatically?: boolean;
  /** Says that live data nearly fills the quota. */
  readonly warning?: string | undefined;
  /** Why the cluster rejects writes. */
  readonly alarm?: 'no-space' | 'corrupt' | undefined;
}

const encoder = new TextEncoder();
/** Saves allocating a second buffer for each message of ordinary size. */
const scratch = new Uint8Array(64 * 1024);

export function encodeMessage(
  kind: number,
  json: string,
  blobs: readonly Uint8Array[] = [],
): Uint8Array {
  const header =
    3 * json.length <= scratch.length
      ? scratch.subarray(0, encoder.encodeInto(json, scratch).written)
      : encoder.encode(json);
  // A buffer of its own needs no extra copy on its way to another thread, and the application may
  // keep views of the values in it.
  let size = 1 + numberBytes(header.length) + header.length;
  for (const blob of blobs) size += numberBytes(blob.length) + blob.length;
  const writer = new ByteWriter(size).byte(kind).bytes(header);
  for (const blob of blobs) writer.bytes(blob);
  return writer.finish();
}

export function encodeResponse(
  header: Response | Status,
  blobs?: readonly Uint8Array[],
): Uint8Array {
  return encodeMessage(messageKinds.response, stringifyJson(header), blobs);
}

/** The blobs are views of `bytes`. @throws QuorateError `malformed-message` */
export function decodeMessage<Header>(
  bytes: Uint8Array,
  shape?: is.Shape<Header>,
): { readonly header: Header; readonly blobs: readonly Uint8Array[] } {
  // Read through a plain Uint8Array, because slice() on a Buffer would not copy.
  const reader = new ByteReader(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
  reader.byte();
  let header: unknown;
  try {
    header = parseJson(reader.text());
  } catch (cause) {
    // Other errors, such as a failed allocation, do not mean that the message is malformed.
    if (!(cause instanceof SyntaxError || cause instanceof QuorateError)) throw cause;
    throw new QuorateError('malformed-message', 'a store message has no JSON header', { cause });
  }
  if (shape !== undefined && !shape(header)) {
    throw new QuorateError('malformed-message', 'a store message has an invalid header');
  }
  const blobs: Uint8Array[] = [];
  while (reader.remaining > 0) blobs.push(reader.bytes());
  return { header: header as Header, blobs };
}

/** The largest request to an embedded or in-memory store. Servers use `--max-request-bytes`. */
export const embeddedRequestBytesMax = 6 * 2 ** 20;

export function tooLarge(bytes: number, bytesMax: number): QuorateError {
  const text = `the request has ${bytes} bytes, and the limit is ${bytesMax}: split it, or store large data elsewhere`;
  return new QuorateError('request-too-large', text, { details: { bytes, bytesMax } });
}
