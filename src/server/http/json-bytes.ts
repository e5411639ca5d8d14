/** Writes JSON into a growable buffer. Most of it is base64, which needs no intermediate string. */

const encoder = new TextEncoder();
const digits = encoder.encode('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');
const [quote, padding] = [0x22, 0x3d];

export class JsonBytes {
  #bytes = new Uint8Array(0);
  #at = 0;
  /** What is made room for at first. */
  #usualBytes = 256;

  get length(): number {
    return this.#at;
  }

  /** What was written, the taker's own from now on. */
  take(): Uint8Array {
    const taken = this.#bytes.subarray(0, this.#at);
    // What comes next, if anything, is likely to be as long.
    this.#usualBytes = this.#bytes.length;
    this.#bytes = new Uint8Array(0);
    this.#at = 0;
    return taken;
  }

  /** A text of ASCII alone. */
  ascii(text: string): void {
    this.#reserve(text.length);
    for (let at = 0; at < text.length; at++) this.#bytes[this.#at++] = text.charCodeAt(at);
  }

  text(text: string): void {
    this.#reserve(3 * text.length);
    this.#at += encoder.encodeInto(text, this.#bytes.subarray(this.#at)).written;
  }

  /** Bytes in base64 (RFC 4648, section 4), in quotation marks. */
  base64(value: Uint8Array): void {
    const { length } = value;
    this.#reserve(2 + 4 * Math.ceil(length / 3));
    const bytes = this.#bytes;
    let to = this.#at;
    bytes[to++] = quote;
    for (let at = 0; at < length; at += 3) {
      const left = length - at;
      const three = (value[at]! << 16) | ((value[at + 1] ?? 0) << 8) | (value[at + 2] ?? 0);
      bytes[to++] = digits[three >> 18]!;
      bytes[to++] = digits[(three >> 12) & 63]!;
      bytes[to++] = left > 1 ? digits[(three >> 6) & 63]! : padding;
      bytes[to++] = left > 2 ? digits[three & 63]! : padding;
    }
    bytes[to++] = quote;
    this.#at = to;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(needed, 2 * this.#bytes.length, this.#usualBytes));
    larger.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = larger;
  }
}
