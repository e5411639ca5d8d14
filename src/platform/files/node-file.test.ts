import fs from 'node:fs';
import { expect, onTestFinished, test, vi } from 'vitest';
import { act, ask, failure, untilReal } from '../../../test/ports/harness.ts';
import type { DiskFile } from '../../ports/disk.ts';
import { NodeDisk } from './node-disk.ts';
import { temporaryDirectory } from './temporary-directory.ts';

const world = { until: untilReal };
const mebibyte = 2 ** 20;

/** A new file, and the size that it had at each sync. */
async function watchedFile(syncError: Error | null) {
  const folder = await temporaryDirectory();
  const disk = new NodeDisk(folder.path);
  const file = await ask<DiskFile>(world, (answer) => disk.open('segment', 'create', answer));
  const sizes: number[] = [];
  const spy = vi.spyOn(fs, 'fdatasync').mockImplementation((descriptor, done) => {
    sizes.push(fs.fstatSync(descriptor).size);
    setImmediate(done, syncError);
  });
  onTestFinished(async () => {
    spy.mockRestore();
    await act(world, (done) => file.close(done));
    await folder.remove();
  });
  return { file, sizes };
}

test('preallocation syncs after every mebibyte, so that no long sync delays commits', async () => {
  const { file, sizes } = await watchedFile(null);
  await act(world, (done) => file.preallocate(3 * mebibyte, done));
  expect(sizes).toEqual([mebibyte, 2 * mebibyte, 3 * mebibyte]);
});

test('preallocation stops at the first sync that fails', async () => {
  const { file, sizes } = await watchedFile(Object.assign(new Error('failed'), { code: 'EIO' }));
  const code = await failure(world, (done) => file.preallocate(3 * mebibyte, done));
  expect([code, sizes]).toEqual(['disk-sync-failed', [mebibyte]]);
});

test('preallocation pauses after a sync only while its caller allows that', async () => {
  const { file, sizes } = await watchedFile(null);
  const timers = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => timers.mockRestore());
  await act(world, (done) => file.preallocate(5 * mebibyte, done, () => sizes.length <= 2));
  // Only the pauses pass an argument to their callback.
  expect(timers.mock.calls.filter((call) => call.at(2) === null)).toHaveLength(2);
  expect(sizes).toHaveLength(5);
});
