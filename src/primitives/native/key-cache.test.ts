import { expect, it } from 'vitest';
import { latin1 } from '../../base/latin1.ts';
import { KeyCache } from './key-cache.ts';

/**
 * Creates a cache over a fake store in which the key `N` has an N-byte value. No other keys exist.
 */
function setUp() {
  const cache = new KeyCache();
  const read: string[] = [];
  const source = {
    revision: 1,
    get(key: Uint8Array) {
      read.push(latin1(key));
      const value = new Uint8Array(Number.parseInt(latin1(key), 10));
      return value.length === 0
        ? undefined
        : { key, value, createRevision: 1, modRevision: 1, version: 1, lease: 0n };
    },
  };
  const misses = (...keys: string[]): string[] => {
    for (const key of keys) cache.get(source, key);
    return read.splice(0);
  };
  return { cache, source, misses };
}

it('caches small values and missing keys, until the key is written or the cache misses a revision', () => {
  const { cache, source, misses } = setUp();
  const keys = misses('1', 'absent', '4096', '4097');
  cache.advance(++source.revision, ['1']);
  expect(misses(...keys)).toEqual(['1', '4097']);
  source.revision++;
  cache.advance(++source.revision, []);
  expect(misses(...keys)).toEqual(keys);
});

it('clears the cache when it reaches 16 MiB', () => {
  const { misses } = setUp();
  const keys = Array.from({ length: 3_800 }, (_, at) => `4096/${at}`);
  misses('1', ...keys.slice(0, 3_600));
  expect(misses('1')).toEqual([]);
  misses(...keys);
  expect(misses('1', '1')).toEqual(['1']);
});

it('returns every field of a cached key', () => {
  const { cache, source } = setUp();
  const read = cache.get(source, '3')!;
  const cached = cache.get(source, '3')!;
  expect({ ...cached, key: cached.key }).toEqual(read);
});
