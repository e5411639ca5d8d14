/**
 * HPACK's Huffman code (RFC 7541, section 5.2 and appendix B). It is canonical (ordered by length,
 * then by symbol), so the code lengths define it. Decoding is bit by bit, because frequent values
 * are cached.
 */
import { QuorateError } from '../base/errors.ts';

/** The code length of each byte, as one base-36 digit. The EOS symbol has 30 bits. */
const lengths = [
  'dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6ca',
  'd67777777777777777777777878djde6f56565666577666567655677777fbeds',
  'kmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmn',
  'qqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqqrrrrrsrrrrrq',
].join('');
const endSymbol = 256;
const codeBitsMax = 30;
const bitsOf = [...lengths].map((digit) => Number.parseInt(digit, 36)).concat(codeBitsMax);

/** All symbols, in the order of their codes. */
const symbols = Uint16Array.from(bitsOf.keys()).sort((a, b) => bitsOf[a]! - bitsOf[b]! || a - b);

/** The number of codes of each length. */
const counts = new Uint16Array(codeBitsMax + 1);
for (const bits of bitsOf) counts[bits]!++;

/**
 * Decodes a string of single-byte characters.
 *
 *
 * @throws QuorateError `malformed-message` if a code is incomplete, or the padding is not a prefix
 * of the EOS symbol
 */
export function decodeHuffman(bytes: Uint8Array): string {
  let text = '';
  /** The bits read since the last symbol, their count, and whether all were ones. */
  let code = 0;
  let open = 0;
  let ones = true;
  /** The first code of this length, and the index of its symbol. */
  let first = 0;
  let at = 0;
  for (const byte of bytes) {
    for (let bit = 7; bit >= 0; bit--) {
      const value = (byte >>> bit) & 1;
      code = 2 * code + value;
      first = 2 * (first + counts[open]!);
      at += counts[open]!;
      open++;
      ones &&= value === 1;
      if (code - first >= counts[open]!) continue;
      const symbol = symbols[at + code - first]!;
      if (symbol === endSymbol) throw malformed('EOS symbol inside a Huffman string');
      text += String.fromCharCode(symbol);
      code = 0;
      open = 0;
      first = 0;
      at = 0;
      ones = true;
    }
  }
  if (open > 7 || !ones) throw malformed('incomplete Huffman code');
  return text;
}

function malformed(what: string): QuorateError {
  return new QuorateError('malformed-message', `invalid header field: ${what}`);
}
