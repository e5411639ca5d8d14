import { expect, test } from 'vitest';
import { printable } from './printable.ts';

test('escapes characters that could start a new line or hide text', () => {
  expect(printable('a\n2026/01/01 [ERR] b\x1b[2K\u202ec')).toBe(
    'a\\u{a}2026/01/01 [ERR] b\\u{1b}[2K\\u{202e}c',
  );
  expect(printable('añ 東京 🎉 \\n')).toBe('añ 東京 🎉 \\n');
});
