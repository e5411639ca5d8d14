/** Keys and values survive the console's text fields, whatever their bytes. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { bytesOfLine, lineOf } from '../../web/state/bytes.ts';
import { editableText, formsOf, shownAs, typedValue } from '../../web/state/value-forms.ts';

const encode = (text: string) => new TextEncoder().encode(text);
const pieces = [
  '\r',
  '\n',
  '\r\n',
  '\ufeff',
  '\\',
  'n',
  'x41',
  '\t',
  ' ',
  'é',
  '汉',
  '👩‍💻',
  '\u202e',
  '\x85',
];
const text = fc.array(fc.constantFrom(...pieces), { maxLength: 12 }).map((parts) => parts.join(''));
const json = fc
  .tuple(
    fc.constantFrom('', '\ufeff', ' '),
    fc.jsonValue(),
    fc.constantFrom('', '\t', '    '),
    fc.constantFrom('\n', '\r\n'),
    fc.nat(1),
  )
  .map(([start, value, indent, end, ends]) =>
    `${start}${JSON.stringify([value], null, indent)}${'\n'.repeat(ends)}`.replaceAll('\n', end),
  );
const bytes = fc.oneof(fc.uint8Array(), text.map(encode), json.map(encode));

test("a key's line stands for exactly its bytes, and hides none", async () => {
  await fc.assert(
    fc.property(bytes, (key) => {
      expect(bytesOfLine(lineOf(key))).toEqual(key);
      expect(lineOf(key)).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    }),
    { numRuns: 1_000 },
  );
});

test('saving a value without a change keeps its bytes, in every format', async () => {
  await fc.assert(
    fc.property(bytes, (value) => {
      for (const form of formsOf(value)) {
        const shown = editableText(value, form);
        expect(shown).not.toContain('\r');
        expect(typedValue(shown, form, value)).toEqual(value);
      }
    }),
    { numRuns: 1_000 },
  );
});

test('an edited text reads as it was typed', async () => {
  const typedText = fc.array(fc.constantFrom('n', '\n', ' ', 'é')).map((parts) => parts.join(''));
  await fc.assert(
    fc.property(text, typedText, (before, typed) => {
      expect(editableText(typedValue(typed, 'text', encode(before)), 'text')).toBe(typed);
    }),
    { numRuns: 1_000 },
  );
});

test.each([
  ['\ufeffa=1\r\nb=2\r\n', 'a=1\nb=3\nc=4\n', '\ufeffa=1\r\nb=3\r\nc=4\r\n'],
  ['a\r\nb\nc\r\nd', 'a\nB\nc\nd', 'a\r\nB\nc\r\nd'],
  ['a\r\nb\nc\r\n', 'b\nc\n', 'b\nc\r\n'],
])('an edit of %j keeps the bytes that it did not touch', (before, typed, after) => {
  expect(typedValue(typed, 'text', encode(before))).toEqual(encode(after));
});

test('indenting huge or deeply nested JSON does not multiply its lines and size', () => {
  const huge = JSON.stringify(Array.from({ length: 100_000 }, (_, at) => at));
  expect(shownAs(encode(huge), 'json')).toBe(huge);
  const deep = '['.repeat(2_000) + ']'.repeat(2_000);
  expect(shownAs(encode(deep), 'json').length).toBeLessThan(100 * deep.length);
});
