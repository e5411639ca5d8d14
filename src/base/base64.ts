/** Base64 (RFC 4648, section 4), for code that cannot use platform APIs. */

const digits = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
const decoder = new TextDecoder();

/** Encodes bytes as padded base64. */
export function base64Of(bytes: Uint8Array): string {
  // Appending to a string would allocate an object for every character.
  const text = new Uint8Array(4 * Math.ceil(bytes.length / 3)).fill('='.charCodeAt(0));
  for (let at = 0, to = 0; at < bytes.length; at += 3, to += 4) {
    const left = bytes.length - at;
    const three = (bytes[at]! << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
    text[to] = digits.charCodeAt(three >> 18);
    text[to + 1] = digits.charCodeAt((three >> 12) & 63);
    if (left > 1) text[to + 2] = digits.charCodeAt((three >> 6) & 63);
    if (left > 2) text[to + 3] = digits.charCodeAt(three & 63);
  }
  return decoder.decode(text);
}
