import { expect, test } from 'vitest';
import { sizeText } from './size-text.ts';

test('formats a size in the largest unit that fits', () => {
  const sizes = [0, 1, 1023, 1024, 20_480, 1.5 * 2 ** 20, 8 * 2 ** 30, 2 ** 52];
  expect(sizes.map((bytes) => sizeText(bytes))).toEqual([
    ...['0 B', '1 B', '1023 B', '1 KiB', '20 KiB', '1.5 MiB', '8 GiB', '4096 TiB'],
  ]);
  expect(sizeText(1536, (value) => value.toFixed(2))).toBe('1.50 KiB');
});
