/**
 * Parses the commonest message headers straight from their bytes. Between sporadic requests, the code of
 * `TextDecoder` and `JSON.parse` leaves the processor's caches, and then costs more than the calls.
 *
 * It takes only short headers, as clients and members write them, whose values are flat: arrays,
 * non-negative integers, ASCII strings without escapes, booleans and null. It declines anything else.
 * Log entries pass through it, so a result must equal that of `JSON.parse`.
 */

/** `JSON.parse` is faster on longer headers. This also bounds the recursion. */
export const flatBytesMax = 400;
const textLengthMax = 64;
/** Every integer of this many digits is exact in a double. */
const digitsMax = 15;

const code = { quote: 34, comma: 44, zero: 48, open: 91, escape: 92, end: 125 };

/** Client ids and operation names recur, and V8 has already hashed a string that is reused. */
const recentTexts = Array.from({ length: 64 }, () => '');
/** An argument list for each length. A string that is built by appending must be flattened later. */
const charCodes: number[][] = Array.from({ length: textLengthMax + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/** Returns undefined if the header needs `JSON.parse`. */
export function readFlatHeader(bytes: Uint8Array): object | undefined {
  // The closing brace also stops every scan before the end of the array.
  if (bytes.length > flatBytesMax || bytes[bytes.length - 1] !== code.end) return undefined;
  const reader = new FlatReader(bytes);
  const header = readFields(reader);
  return reader.isComplete ? header : undefined;
}

function readFields(reader: FlatReader): object {
  if (reader.skip('{"nowMs":'))
    return { nowMs: reader.value(), results: reader.field(',"results":') };
  if (reader.skip('{"calls":')) return { calls: reader.value() };
  const client = reader.field('{"client":');
  const sequence = reader.field(',"sequence":');
  const sinceMs = reader.field(',"sinceMs":');
  if (reader.skip(',"calls":')) return { client, sequence, sinceMs, calls: reader.value() };
  const unacknowledged = reader.field(',"unacknowledged":');
  return { client, sequence, sinceMs, unacknowledged, calls: reader.field(',"calls":') };
}

class FlatReader {
  readonly #bytes: Uint8Array;
  #at = 0;
  #hasDeclined = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isComplete(): boolean {
    return !this.#hasDeclined && this.#at === this.#bytes.length - 1;
  }

  /** Skips the text if it comes next, and returns whether it did. */
  skip(text: string): boolean {
    if (!startsWith(this.#bytes, this.#at, text)) return false;
    this.#at += text.length;
    return true;
  }

  field(prefix: string): unknown {
    return this.skip(prefix) ? this.value() : this.#decline();
  }

  value(): unknown {
    const first = this.#bytes[this.#at]!;
    if (isDigit(first)) return this.#integer();
    if (first === code.open) return this.#array();
    if (first === code.quote) return this.#text();
    if (this.skip('true')) return true;
    if (this.skip('null')) return null;
    return this.skip('false') ? false : this.#decline();
  }

  #integer(): number | undefined {
    const bytes = this.#bytes;
    const from = this.#at;
    let at = from;
    let value = 0;
    while (isDigit(bytes[at]!)) value = 10 * value + (bytes[at++]! - code.zero);
    if (at - from > (bytes[from] === code.zero ? 1 : digitsMax)) return this.#decline();
    this.#at = at;
    return value;
  }

  #array(): unknown[] | undefined {
    const items: unknown[] = [];
    do {
      this.#at++;
      items.push(this.value());
    } while (!this.#hasDeclined && this.#bytes[this.#at] === code.comma);
    return this.skip(']') ? items : this.#decline();
  }

  #text(): string | undefined {
    const bytes = this.#bytes;
    const from = this.#at + 1;
    const last = Math.min(from + textLengthMax, bytes.length - 1);
    let at = from;
    let hash = 0;
    for (let byte = bytes[at]!; byte !== code.quote; byte = bytes[++at]!) {
      if (at === last || byte < 32 || byte > 126 || byte === code.escape) return this.#decline();
      hash = (31 * hash + byte) & (recentTexts.length - 1);
    }
    this.#at = at + 1;
    const recent = recentTexts[hash]!;
    if (recent.length === at - from && startsWith(bytes, from, recent)) return recent;
    const codes = charCodes[at - from]!;
    for (let index = 0; index < codes.length; index++) codes[index] = bytes[from + index]!;
    const text = String.fromCharCode.apply(undefined, codes);
    recentTexts[hash] = text;
    return text;
  }

  #decline(): undefined {
    this.#hasDeclined = true;
    return undefined;
  }
}

function isDigit(byte: number): boolean {
  return byte >= code.zero && byte <= code.zero + 9;
}

function startsWith(bytes: Uint8Array, from: number, text: string): boolean {
  for (let at = 0; at < text.length; at++)
    if (bytes[from + at] !== text.charCodeAt(at)) return false;
  return true;
}
