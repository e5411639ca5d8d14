import { expect, test } from 'vitest';
import { identity } from '../../../test/engine/log-harness.ts';
import { DiskRequests } from './disk-requests.ts';
import { Reserve } from './reserve.ts';
import { Segments } from './segments.ts';
import { logSettings } from './settings.ts';

const mebibyte = 2 ** 20;

test.each<[string, number, (segments: Segments) => void, boolean]>([
  ['pauses while the current one is nearly empty', 16, () => {}, true],
  ['does not pause while the current one is small', 4, () => {}, false],
  ['stops pausing as the current one fills', 16, (each) => each.wrote(2 * mebibyte), false],
  ['stops pausing once something waits for it', 16, (each) => each.hurry(), false],
])('preallocating the next log segment %s', (_, mebibytes, change, mayPause) => {
  const disk = new DiskRequests();
  const live = [{ sequence: 1, sizeBytes: mebibytes * mebibyte, lastOf: new Map() }];
  const segments = new Segments(
    { disk, identity, settings: logSettings(), reserve: new Reserve(disk, false) },
    { live, position: 4096, nextBytes: 0, spares: [] },
    { ready: () => {}, failed: (error) => expect.unreachable(error.message) },
  );
  segments.prepare();
  change(segments);
  const { task } = disk.take()[0]!;
  expect(task.type === 'create' ? task.mayPause?.() : task).toBe(mayPause);
});
