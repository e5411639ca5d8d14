import fs from 'node:fs/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { temporaryDirectory } from '../files/temporary-directory.ts';
import { DirectoryBucket } from './directory-bucket.ts';

async function bucketWith(count: number) {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const bucket = await DirectoryBucket.open(directory.path);
  const keys = Array.from({ length: count }, (_, at) => String(10 + at));
  await Promise.all(keys.map((key) => bucket.swap(key, Uint8Array.of(1), undefined)));
  const read = fs.readdir;
  const readdir = vi.spyOn(fs, 'readdir');
  onTestFinished(() => readdir.mockRestore());
  /** Calls `hook` before a folder of the object `key` is read. */
  const beforeReading = (key: string, hook: () => void) =>
    readdir.mockImplementation(async (...args) => {
      if (String(args[0]).includes(`${key}@versions`)) hook();
      return read(...args);
    });
  return { bucket, keys, readdir, beforeReading };
}

test('a listing checks several objects at once, and keeps their order', async () => {
  const { bucket, keys, readdir } = await bucketWith(20);
  const stat = vi.spyOn(fs, 'stat');
  onTestFinished(() => stat.mockRestore());
  expect(await bucket.list('')).toEqual(keys);
  // A check reads the object's folder, and then looks for its file.
  const first = stat.mock.calls.findIndex(([at]) => String(at).includes('@versions'));
  expect(readdir.mock.invocationCallOrder[20]).toBeLessThan(stat.mock.invocationCallOrder[first]!);
});

test('a listing fails if it cannot read an object', async () => {
  const { bucket, beforeReading } = await bucketWith(3);
  beforeReading('11', () => {
    throw Object.assign(new Error('the disk failed'), { code: 'EIO' });
  });
  await expect(bucket.list('')).rejects.toMatchObject({ code: 'bucket-failed' });
});

test('an aborted listing stops reading', async () => {
  const { bucket, keys, beforeReading, readdir } = await bucketWith(40);
  const stop = new AbortController();
  beforeReading(keys[0]!, () => stop.abort(new Error('too slow')));
  await expect(bucket.list('', { signal: stop.signal })).rejects.toThrow('too slow');
  // The first listing would have ended before this one.
  expect(await bucket.list('')).toEqual(keys);
  const last = `${keys.at(-1)}@versions`;
  expect(readdir.mock.calls.filter(([at]) => String(at).endsWith(last))).toHaveLength(1);
});
