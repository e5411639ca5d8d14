import fs from 'node:fs/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '../files/temporary-directory.ts';
import { DirectoryBucket } from './directory-bucket.ts';

test('a listing checks several objects at once, and keeps their order', async () => {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const bucket = await DirectoryBucket.open(directory.path);
  const keys = Array.from({ length: 20 }, (_, at) => String(10 + at));
  await Promise.all(keys.map((key) => bucket.swap(key, Uint8Array.of(1), undefined)));
  const readdir = vi.spyOn(fs, 'readdir');
  const stat = vi.spyOn(fs, 'stat');
  onTestFinished(() => {
    readdir.mockRestore();
    stat.mockRestore();
  });
  expect(await bucket.list('')).toEqual(keys);
  // A check reads the object's folder, and then looks for its file.
  const first = stat.mock.calls.findIndex(([at]) => String(at).includes('@versions'));
  expect(readdir.mock.invocationCallOrder[10]).toBeLessThan(stat.mock.invocationCallOrder[first]!);
});
