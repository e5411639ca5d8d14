import { expect, test } from 'vitest';
import { latin1 } from '../base/latin1.ts';
import { keyBytes, keyText } from './key-bytes.ts';

test('a key has the same bytes and limit as text', () => {
  const characters = Array.from({ length: 300 }, (_, unit) => `a${String.fromCharCode(unit)}`);
  for (const key of ['', 'x'.repeat(14), '\ud800', 7, ['a'], ...characters])
    expect(keyText(key, 16)).toBe(latin1(keyBytes(new Uint8Array(0), key, 16)));
  expect(() => keyText('x'.repeat(15), 16)).toThrow('a key takes 17 bytes');
});
