/** Base64 (RFC 4648, section 4), for code that cannot use platform APIs. */
import { latin1Bytes } from './latin1.ts';

const digits = latin1Bytes('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');
const padding = 0x3d;
const decoder = new TextDecoder();

/** Encodes bytes as padded base64. */
export function base64Of(bytes: Uint8Array): string {
  // Appending to a string would allocate an object for every character.
  const text = new Uint8Array(4 * Math.ceil(bytes.length / 3));
  writeBase64(bytes, text, 0);
  return decoder.decode(text);
}

/** Writes padded base64 as ASCII, and returns the offset after it. */
export function writeBase64(bytes: Uint8Array, text: Uint8Array, from: number): number {
  let to = from;
  for (let at = 0; at < bytes.length; at += 3) {
    const left = bytes.length - at;
    const three = (bytes[at]! << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
    text[to++] = digits[three >> 18]!;
    text[to++] = digits[(three >> 12) & 63]!;
    text[to++] = left > 1 ? digits[(three >> 6) & 63]! : padding;
    text[to++] = left > 2 ? digits[three & 63]! : padding;
  }
  return to;
}
