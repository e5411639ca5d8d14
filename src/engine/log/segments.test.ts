import { expect, test } from 'vitest';
import { identity } from '../../../test/engine/log-harness.ts';
import { DiskRequests } from './disk-requests.ts';
import { Reserve } from './reserve.ts';
import { Segments } from './segments.ts';
import { logSettings } from './settings.ts';

const mebibyte = 2 ** 20;

function chain(sizeBytes: number, nextBytes: number) {
  const disk = new DiskRequests();
  const reserve = new Reserve(disk, false);
  const live = [1, 2].map((sequence) => ({ sequence, sizeBytes, lastOf: new Map() }));
  const segments = new Segments(
    { disk, identity, settings: logSettings(), reserve },
    { live, position: 4096, nextBytes, spares: [] },
    { ready: () => {}, failed: (error) => expect.unreachable(error.message) },
  );
  return { disk, reserve, segments };
}

test.each<[string, (segments: Segments, reserve: Reserve) => void]>([
  ['the log grows quickly', (each) => each.wrote(mebibyte)],
  ['the next segment starts', (each) => each.advance()],
  ['something waits for it', (each) => each.hurry()],
  ['space is low', (each) => Object.assign(each, { savesSpace: true })],
  ['the disk is full', (each) => Object.assign(each, { full: true })],
  ['the reserve is needed', (_, reserve) => Object.assign(reserve, { wasNeeded: true })],
])('removing a log segment pauses until %s', (_, change) => {
  const { disk, reserve, segments } = chain(16 * mebibyte, 16 * mebibyte);
  segments.retire(2);
  const { task } = disk.take()[0]!;
  const mayPause = () => (task.type === 'remove' ? task.mayPause?.() : task);
  segments.wrote(mebibyte);
  expect(mayPause()).toBe(true);
  change(segments, reserve);
  expect(mayPause()).toBe(false);
});

test.each<[string, number, (segments: Segments) => void, boolean]>([
  ['pauses while the current one is nearly empty', 16, () => {}, true],
  ['does not pause while the current one is small', 4, () => {}, false],
  ['stops pausing as the current one fills', 16, (each) => each.wrote(2 * mebibyte), false],
  ['stops pausing once something waits for it', 16, (each) => each.hurry(), false],
])('preallocating the next log segment %s', (_, mebibytes, change, mayPause) => {
  const { disk, segments } = chain(mebibytes * mebibyte, 0);
  segments.prepare();
  change(segments);
  const { task } = disk.take()[0]!;
  expect(task.type === 'create' ? task.mayPause?.() : task).toBe(mayPause);
});

test('the segments do not grow at a restart, when the free space is still unknown', () => {
  const { disk, segments } = chain(2 * mebibyte, 0);
  segments.start();
  expect(disk.take()[0]!.task).toMatchObject({ type: 'create', sizeBytes: 2 * mebibyte });
});
