/**
 * Keys inside commands are byte strings: one character per byte. They sort like the bytes, work as
 * Map keys and fit in JSON, and an ASCII key needs no conversion.
 */
import { latin1, latin1Bytes } from '../base/latin1.ts';

/** A string whose characters are all below U+0100, each standing for one byte. */
export type ByteString = string;

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const nonAscii = /[\u0080-\uffff]/;

/** The UTF-8 bytes of `text`. */
export function fromText(text: string): ByteString {
  return nonAscii.test(text) ? latin1(encoder.encode(text)) : text;
}

/** Decodes UTF-8. Invalid bytes become replacement characters. */
export function toText(key: ByteString): string {
  return nonAscii.test(key) ? decoder.decode(toBytes(key)) : key;
}

export const toBytes: (key: ByteString) => Uint8Array = latin1Bytes;

/** The first key after all keys that start with `prefix`, which must end in `/`. */
export function endOf(prefix: ByteString): ByteString {
  return `${prefix.slice(0, -1)}0`;
}

/** The length of a {@link sortable} number. */
export const sortableLength = 8;

/** Encodes an integer below 2^48 so that strings sort like the numbers: six bits per character. */
export function sortable(value: number): string {
  const high = Math.floor(value / 2 ** 24);
  const low = value - high * 2 ** 24;
  return String.fromCharCode(
    48 + (high >> 18),
    48 + ((high >> 12) & 63),
    48 + ((high >> 6) & 63),
    48 + (high & 63),
    48 + (low >> 18),
    48 + ((low >> 12) & 63),
    48 + ((low >> 6) & 63),
    48 + (low & 63),
  );
}

/** Reads the {@link sortable} number at the start of `text`. */
export function leadingNumber(text: string): number {
  let value = 0;
  for (let at = 0; at < sortableLength; at++) value = value * 64 + text.charCodeAt(at) - 48;
  return value;
}
