import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ByteReader, ByteWriter, numberBytes } from './binary.ts';

it('round-trips integers in their shortest encoding', async () => {
  const number = fc.oneof(fc.nat(), fc.maxSafeNat(), fc.constantFrom(127, 128, 2 ** 53 - 1));
  await fc.assert(
    fc.property(number, (value) => {
      const written = new ByteWriter(1).number(value).finish();
      expect(written.length).toBe(numberBytes(value));
      const reader = new ByteReader(written);
      expect(reader.number()).toBe(value);
      expect(reader.offset).toBe(written.length);
      reader.end();
    }),
  );
});

it('ByteReader reads only the bytes 0 and 1 as booleans, and throws on any other', () => {
  const reader = new ByteReader(new ByteWriter().flag(true).flag(false).byte(2).finish());
  expect([reader.flag(), reader.flag()]).toEqual([true, false]);
  expect(() => reader.flag()).toThrow('invalid boolean byte 2');
});

it('rejects integers of 2^53 or more, and overlong encodings', () => {
  expect(() => new ByteReader(Uint8Array.of(...Array(7).fill(128), 16)).number()).toThrow(/large/);
  expect(() => new ByteReader(Uint8Array.of(...Array(9).fill(255), 1)).number()).toThrow(/large/);
  expect(() => new ByteReader(Uint8Array.of(128, 0)).number()).toThrow(/overlong/);
});

it('ByteReader returns bytes without copying, and throws if a length exceeds the remaining input', () => {
  const input = new ByteWriter().bytes(Uint8Array.of(1, 2, 3)).finish();
  expect(new ByteReader(input).bytes().buffer).toBe(input.buffer);
  expect(() => new ByteReader(Uint8Array.of(4, 1, 2, 3)).bytes()).toThrow(
    /exceeds the remaining data/,
  );
  expect(() => new ByteReader(Uint8Array.of(200, 1, 2)).count(1)).toThrow(
    /exceeds the remaining data/,
  );
});
