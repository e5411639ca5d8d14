/** Writes JSON into a growable buffer. Most of it is base64, which needs no intermediate string. */

const encoder = new TextEncoder();
const quote = 0x22;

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
    this.#reserve(2 + 4 * Math.ceil(value.length / 3));
    this.#bytes[this.#at++] = quote;
    this.#at += encoder.encodeInto(value.toBase64(), this.#bytes.subarray(this.#at)).written;
    this.#bytes[this.#at++] = quote;
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(needed, 2 * this.#bytes.length, this.#usualBytes));
    larger.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = larger;
  }
}
