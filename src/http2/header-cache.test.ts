import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { HeaderCache } from './header-cache.ts';
import { requestHead } from './request-head.ts';
import type { Field } from './static-table.ts';

const post = (path: string, more: readonly Field[] = []): Field[] => [
  { name: ':method', value: 'POST' },
  { name: ':scheme', value: 'http' },
  { name: ':path', value: path },
  ...more,
];

test("a request's headers do not depend on earlier requests", async () => {
  const field = fc.record({
    name: fc.constantFrom('grpc-timeout', 'grpc-timeout', 'token', 'content-length', '__proto__'),
    value: fc.constantFrom('1', '2', '5S', ' 1'),
  });
  const request = fc.tuple(fc.constantFrom('/a', '/b'), fc.array(field, { maxLength: 2 }));
  await fc.assert(
    fc.property(fc.array(request, { minLength: 60, maxLength: 100 }), (requests) => {
      const heads = new HeaderCache();
      const all = requests.map(([path, more]) => post(path, more));
      expect(all.map((fields) => heads.read(fields))).toEqual(all.map(requestHead));
    }),
  );
});

test('caches only recent header lists, and no long ones', () => {
  const heads = new HeaderCache();
  const first = heads.read(post('/'));
  expect(heads.read(post('/'))).toBe(first);
  for (let at = 0; at < 16; at++) heads.read(post(`/${at}`));
  expect(heads.read(post('/'))).not.toBe(first);
  const long = '/'.repeat(3000);
  expect(heads.read(post(long))).not.toBe(heads.read(post(long)));
});
