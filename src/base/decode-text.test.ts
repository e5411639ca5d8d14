import { expect, test } from 'vitest';
import { decodeText } from './decode-text.ts';

const text = 'name: Zoë\n';
const utf16 = (mark: string): Uint8Array => new Uint8Array(Buffer.from(mark + text, 'utf16le'));
const swapped = (bytes: Uint8Array): Uint8Array => new Uint8Array(Buffer.from(bytes).swap16());

test.each([
  ['UTF-8', Buffer.from(text)],
  ['UTF-8 with a BOM', Buffer.from(`\uFEFF${text}`)],
  ['UTF-16', utf16('')],
  ['UTF-16 with a BOM', utf16('\uFEFF')],
  ['big-endian UTF-16', swapped(utf16(''))],
  ['big-endian UTF-16 with a BOM', swapped(utf16('\uFEFF'))],
])('decodeText() returns the original text for input encoded as %s', (_name, bytes) => {
  expect(decodeText(bytes)).toBe(text);
});

test('decodeText() decodes inputs of zero, one and two bytes', () => {
  expect([[], [65], [65, 66]].map((bytes) => decodeText(Uint8Array.from(bytes)))).toEqual([
    '',
    'A',
    'AB',
  ]);
});
