/** Keys cross to another thread as one buffer. */
import { expect, test } from 'vitest';
import { decodeKeyValues, encodeKeyValues } from './key-value-bytes.ts';

test('keeps every field, also at its limits', () => {
  const most = Number.MAX_SAFE_INTEGER;
  const kvs = [0n, 1n, -(2n ** 63n), 2n ** 63n - 1n].map((lease, at) => {
    const [key, value] = [Uint8Array.of(at), new Uint8Array(1_000 * at).fill(at)];
    return { key, value, createRevision: at, modRevision: most, version: most - 1, lease };
  });
  expect(decodeKeyValues(encodeKeyValues(kvs))).toEqual(kvs);
  expect(decodeKeyValues(encodeKeyValues([]))).toEqual([]);
});
