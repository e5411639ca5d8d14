import fs from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { act, untilReal } from '../../../test/ports/harness.ts';
import { atOnceBytesMax, stepBytes } from './gradual-unlink.ts';
import { NodeDisk } from './node-disk.ts';
import { temporaryDirectory } from './temporary-directory.ts';

/** Removes a sparse file, and returns the size that was left to free at once. */
async function sizeAtRemoval(
  sizeBytes: number,
  prepare = (_path: string): void => {},
  mayPause = () => true,
) {
  const folder = await temporaryDirectory();
  const path = join(folder.path, 'snapshot');
  const descriptor = fs.openSync(path, 'w');
  onTestFinished(() => {
    fs.closeSync(descriptor);
    return folder.remove();
  });
  fs.ftruncateSync(descriptor, sizeBytes);
  prepare(path);
  await act({ until: untilReal }, (done) =>
    new NodeDisk(folder.path).remove('snapshot', done, mayPause),
  );
  expect(fs.existsSync(path)).toBe(false);
  return fs.fstatSync(descriptor).size;
}

const largeBytes = atOnceBytesMax + stepBytes;

test('a large file is freed in steps, except on Windows', async () => {
  const expected = process.platform === 'win32' ? largeBytes : stepBytes;
  expect(await sizeAtRemoval(largeBytes)).toBe(expected);
});

test('a small file is freed at once', async () => {
  expect(await sizeAtRemoval(atOnceBytesMax)).toBe(atOnceBytesMax);
});

test('a large file is freed at once if the caller cannot wait', async () => {
  expect(await sizeAtRemoval(largeBytes, undefined, () => false)).toBe(largeBytes);
});

test('a hard link to a removed file keeps its content', async () => {
  const link = (path: string): void => fs.linkSync(path, `${path}.backup`);
  expect(await sizeAtRemoval(largeBytes, link)).toBe(largeBytes);
});
