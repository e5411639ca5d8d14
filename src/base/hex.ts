/** Hexadecimal encoding of byte strings. */

/** Encodes each byte as two lower-case digits. */
export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}
