import { expect, test } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import {
  allEntries,
  entriesOf,
  opened,
  sameEntries,
  small,
} from '../../../test/engine/log-harness.ts';
import { blockBytes, segmentPath } from './segment-format.ts';

const pageBytes = 4096;
const segmentBytes = 64 * pageBytes;
const twinAt = segmentBytes - blockBytes;
const options = { ...small, segmentBytes };

/** A new log, and the writes to its first segment. */
function watchedLog() {
  const model = new DiskModel();
  const { log, disk } = opened(model, options);
  const writes: { from: number; to: number; sync: boolean }[] = [];
  model.fault = (task) => {
    if (task.type !== 'write' || task.path !== segmentPath(1)) return undefined;
    const to = task.buffers.reduce((end, { length }) => end + length, task.position);
    writes.push({ from: task.position, to, sync: task.sync });
    return undefined;
  };
  log.openGroup(0);
  let index = 0;
  const settleAfter = (step: () => void): void => {
    step();
    model.settle(disk);
  };
  const append = (bytes = 20): void => {
    index++;
    log.append({ group: 0, entries: entriesOf(0, index, index, 1, bytes) });
    // The second turn finds the log idle.
    for (let turn = 0; turn < 2; turn++) settleAfter(() => log.flush());
  };
  return { model, writes, append, tick: () => settleAfter(() => log.tick()) };
}

test.each([700, 5_000, 40_000])(
  'batches of %i bytes write each new page whole, and spare the twin',
  (bytes) => {
    const { model, writes, append } = watchedLog();
    const count = Math.ceil(segmentBytes / bytes);
    for (let at = 0; at < count; at++) append(bytes);
    const batches = writes.filter(({ from }) => from !== twinAt);
    expect(batches.length).toBeGreaterThan(count / 2);
    for (const { from, to } of batches) {
      const entersPage = Math.ceil(to / pageBytes) > Math.ceil(from / pageBytes);
      if (entersPage && to <= segmentBytes - pageBytes) expect(to % pageBytes).toBe(0);
      expect(to).toBeLessThanOrEqual(twinAt);
    }
    const copy = model.copy();
    const recovered = allEntries(opened(copy, options), copy, 0);
    expect(sameEntries(recovered, entriesOf(0, 1, count, 1, bytes))).toBe(true);
  },
);

test('under light but steady traffic, every batch gets its twin before the next tick', () => {
  const { writes, append, tick } = watchedLog();
  for (let ticks = 0; ticks < 50; ticks++) {
    append();
    expect(writes.at(-1)).toMatchObject({ from: twinAt, sync: false });
    tick();
  }
});
