/**
 * Encodes gRPC metadata, deadlines and status messages as HTTP/2 headers.
 *
 * Source: grpc/grpc, doc/PROTOCOL-HTTP2.md: Custom-Metadata, Timeout, Status-Message
 * ("Percent-Encoded": all but printable ASCII without `%`).
 */
import { base64Decode, base64Encode } from '@bufbuild/protobuf/wire';
import { QuorateError } from '../base/errors.ts';
import type { HttpHeaders } from '../ports/http.ts';

/** Names are lower-case. Names that end in `-bin` have binary values. */
export type Metadata = Readonly<Record<string, string | Uint8Array | undefined>>;

const nameForm = /^[0-9a-z_.-]+$/;

/** Headers reserved by HTTP and gRPC, which are not metadata. */
const reserved = new Set(['content-type', 'te', 'user-agent', 'connection', 'transfer-encoding']);

/** Converts metadata to headers. Throws `malformed-message` for an invalid name or value. */
export function metadataToHeaders(metadata: Metadata): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries(metadata)) {
    if (value === undefined) continue;
    if (!nameForm.test(name) || name.startsWith('grpc-') || reserved.has(name)) {
      throw new QuorateError('malformed-message', `invalid metadata key "${name}"`);
    }
    if (typeof value === 'string') {
      if (name.endsWith('-bin') || !/^[\x20-\x7e]*$/.test(value)) {
        throw new QuorateError('malformed-message', `the metadata "${name}" is not printable`);
      }
      headers[name] = value;
    } else {
      // Padding is optional, so omit it.
      headers[name] = base64Encode(value, 'std_raw');
    }
  }
  return headers;
}

/** Caches parsed metadata, because repeated headers arrive as the same object. */
const known = new WeakMap<HttpHeaders, Metadata>();

/** Extracts metadata from headers. `-bin` values that are not valid base64 are dropped. */
export function metadataFromHeaders(headers: HttpHeaders): Metadata {
  // Headers with a deadline never repeat, so caching would cost more than parsing.
  if (headers['grpc-timeout'] !== undefined) return readMetadata(headers);
  return known.getOrInsertComputed(headers, () => readMetadata(headers));
}

function readMetadata(headers: HttpHeaders): Metadata {
  const metadata: Record<string, string | Uint8Array> = Object.create(null);
  for (const name of Object.keys(headers)) {
    if (name.startsWith(':') || name.startsWith('grpc-') || reserved.has(name)) continue;
    const value = headers[name];
    if (value === undefined) continue;
    const text = typeof value === 'string' ? value : value.join(', ');
    if (!name.endsWith('-bin')) {
      metadata[name] = text;
      continue;
    }
    // Repeated values arrive joined by commas. Use the first.
    const bytes = decoded(text.split(',', 1)[0]!.trim());
    if (bytes !== undefined) metadata[name] = bytes;
  }
  return metadata;
}

function decoded(text: string): Uint8Array | undefined {
  try {
    return base64Decode(text);
  } catch {
    return undefined;
  }
}

const unitMs: Readonly<Record<string, number>> = {
  n: 1e-6,
  u: 1e-3,
  m: 1,
  S: 1_000,
  M: 60_000,
  H: 3_600_000,
};

/** Parses a `grpc-timeout` to milliseconds. Returns undefined if it is malformed. */
export function timeoutMs(text: string): number | undefined {
  const match = /^(\d{1,8})([HMSmun])$/.exec(text);
  return match === null ? undefined : Number(match[1]) * unitMs[match[2]!]!;
}

/** Formats milliseconds as a `grpc-timeout`, rounding up. */
export function timeoutText(ms: number): string {
  const micros = Math.max(0, Math.ceil(ms * 1_000));
  if (micros < 1e8) return `${micros}u`;
  if (ms < 1e8) return `${Math.ceil(ms)}m`;
  return `${Math.min(Math.ceil(ms / 1_000), 99_999_999)}S`;
}

/** Percent-encodes a status message for `grpc-message`. */
export function encodeMessage(text: string): string {
  if (/^[\x20-\x24\x26-\x7e]*$/.test(text)) return text;
  let encoded = '';
  for (const byte of new TextEncoder().encode(text)) {
    const plain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    encoded += plain
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return encoded;
}

/** Decodes a `grpc-message`. Invalid escapes are kept as they are. */
export function decodeMessage(text: string): string {
  if (!text.includes('%')) return text;
  const bytes: number[] = [];
  for (let at = 0; at < text.length; at++) {
    const pair = text.slice(at + 1, at + 3);
    if (text[at] === '%' && /^[0-9a-fA-F]{2}$/.test(pair)) {
      bytes.push(Number.parseInt(pair, 16));
      at += 2;
    } else bytes.push(text.charCodeAt(at) & 0xff);
  }
  return new TextDecoder().decode(Uint8Array.from(bytes));
}
