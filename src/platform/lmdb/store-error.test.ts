import fs from 'node:fs';
import { afterEach, expect, test, vi } from 'vitest';
import { storeError } from './store-error.ts';

afterEach(() => void vi.restoreAllMocks());

test.each([
  [0, 'disk-full'],
  // The ballast file was deleted after the write had failed.
  [34, 'disk-full'],
  [1024, 'disk-failed'],
])('with %i MiB free, a short write is reported as %s', (bavail, code) => {
  vi.spyOn(fs, 'statfsSync').mockReturnValue({ bavail, bsize: 2 ** 20 } as fs.StatsFs);
  const error = Object.assign(new Error('Input/output error'), { code: 5 });
  expect(storeError(error, 'writing', 'kv/data.mdb').code).toBe(code);
});
