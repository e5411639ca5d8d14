/**
 * Converts between Go's strings, which are arbitrary bytes, and JavaScript's. A byte that is not
 * part of valid UTF-8 becomes the lone surrogate U+DC00 + byte, and back, as in Python's PEP 383.
 * Different names therefore stay different, and are passed on with the bytes that were announced.
 */
import { joinBytes } from '../../base/join-bytes.ts';

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();
const escapeBase = 0xdc00;
/** With the `u` flag, this does not match half of a surrogate pair. */
const escapedByte = /([\udc80-\udcff])/u;
/** Up to this length, a loop decodes faster than the decoder. */
const shortBytesMax = 32;

export function textOf(raw: Uint8Array): string {
  if (raw.length > shortBytesMax) {
    const text = decoder.decode(raw);
    if (!text.includes('\ufffd')) return text;
  }
  let text = '';
  for (let at = 0; at < raw.length;) {
    const byte = raw[at]!;
    const length = sequenceLength(raw, at);
    if (length > 1) text += decoder.decode(raw.subarray(at, at + length));
    else text += String.fromCharCode(length === 1 ? byte : escapeBase + byte);
    at += Math.max(1, length);
  }
  return text;
}

export function bytesOfText(text: string): Uint8Array {
  if (!escapedByte.test(text)) return encoder.encode(text);
  // Splitting leaves each match at an odd index.
  const parts = text.split(escapedByte).map((part, index) => {
    return index % 2 === 0 ? encoder.encode(part) : Uint8Array.of(part.charCodeAt(0) - escapeBase);
  });
  return joinBytes(parts);
}

/** Returns the application's value as text that is valid UTF-8, which releases up to 0.7 require. */
export function validText(value: unknown): string {
  return String(value).replace(/\p{Surrogate}/gu, '\ufffd');
}

/** The length of the character at `at`, or 0 if it is not valid UTF-8 (RFC 3629, section 4). */
function sequenceLength(raw: Uint8Array, at: number): number {
  const lead = raw[at]!;
  if (lead < 0x80) return 1;
  if (lead < 0xc2 || lead > 0xf4) return 0;
  const length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  let codePoint = lead & (0x7f >> length);
  for (let index = 1; index < length; index++) {
    const byte = raw[at + index] ?? 0;
    if (byte >> 6 !== 0b10) return 0;
    codePoint = (codePoint << 6) | (byte & 0x3f);
  }
  const isOverlong = codePoint < (length === 4 ? 0x1_0000 : length === 3 ? 0x800 : 0);
  const isSurrogate = codePoint >= 0xd800 && codePoint <= 0xdfff;
  return isOverlong || isSurrogate || codePoint > 0x10_ffff ? 0 : length;
}
