/** Writes JSON into a growable buffer. Most of it is base64, which needs no intermediate string. */

const encoder = new TextEncoder();
const digits = encoder.encode('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/');
const [quote, padding] = [0x22, 0x3d];

export class JsonBytes {
  #bytes = new Uint8Array(0);
  #at = 0;
  /** The initial buffer size. */
  #usualBytes = 256;

  get length(): number {
    return this.#at;
  }

  /** Returns the written bytes and transfers ownership to the caller. */
  take(): Uint8Array {
    const taken = this.#bytes.subarray(0, this.#at);
    // The next chunk is likely to have a similar size.
    this.#usualBytes = this.#bytes.length;
    this.#bytes = new Uint8Array(0);
    this.#at = 0;
    return taken;
  }

  /** Writes an ASCII-only string. */
  ascii(text: string): void {
    this.#reserve(text.length);
    for (let at = 0; at < text.length; at++) this.#bytes[this.#at++] = text.charCodeAt(at);
  }

  text(text: string): void {
    this.#reserve(3 * text.length);
    this.#at += encoder.encodeInto(text, this.#bytes.subarray(this.#at)).written;
  }

  /** Writes bytes as a quoted base64 string (RFC 4648, section 4). */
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
