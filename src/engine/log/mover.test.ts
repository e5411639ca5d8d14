/** Relocating an idle group's entries while they are read from disk. */
import { expect, it } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import { entriesOf, opened, small } from '../../../test/engine/log-harness.ts';

/** Group 1 has `count` uncached entries, each followed by `gapBytes` of group 2. */
function scattered(count: number, gapBytes: number, readBackBytesMax = 2 ** 24) {
  const model = new DiskModel();
  const sizes = { segmentBytes: 2 ** 20, firstSegmentBytes: 2 ** 20, batchBytesMax: 2 ** 18 };
  const caches = { cacheBytesMax: 0, readBackBytesMax };
  const { log, disk } = opened(model, { ...small, ...sizes, ...caches, reserveBytes: 0 });
  const [idle, busy] = [log.openGroup(1), log.openGroup(2)];
  const settle = (): void => {
    log.flush();
    model.settle(disk);
  };
  const add = (group: number, index: number, bytes: number, term = 1): void => {
    const hardState = { term, vote: 1, commit: group === 1 ? 0 : index };
    log.append({ group, entries: entriesOf(group, index, index, term, bytes), hardState });
    settle();
  };
  const fill = (bytes: number): void => {
    add(2, busy.lastIndex() + 1, bytes);
    busy.compactTo(busy.lastIndex());
  };
  for (let index = 1; index <= count; index++) {
    add(1, index, 20);
    fill(gapBytes);
  }
  const segment = idle.segments.at(1);
  const isMoved = (): boolean => idle.segments.at(idle.firstIndex()) !== segment;
  const fillUntil = (isDone: () => boolean): void => {
    for (let step = 0; step < 600 && !isDone(); step++) fill(70_000);
    expect(isDone()).toBe(true);
  };
  const read = (index: number) => {
    idle.entries(index, index + 1, 100);
    settle();
    return idle.entries(index, index + 1, 100);
  };
  const reads = { count: 0, heldAt: 0 };
  const held: (() => void)[] = [];
  const bytes = disk.bytes.bind(disk);
  disk.bytes = (task, then) =>
    bytes(task, (result) =>
      ++reads.count === reads.heldAt ? void held.push(() => then(result)) : then(result),
    );
  /** Holds back the result of the nth read. */
  const hold = (nth: number): (() => void)[] => {
    reads.heldAt = nth;
    return held;
  };
  return { log, disk, settle, idle, busy, add, isMoved, fillUntil, read, reads, hold };
}

it('survives a read that completes after its entries were relocated', () => {
  const t = scattered(3, 10);
  const held = t.hold(1);
  expect(t.read(2)).toBeUndefined();
  t.fillUntil(t.isMoved);
  held[0]!();
  expect([t.read(2), t.read(3)].flat()).toEqual(entriesOf(1, 2, 3, 1, 20));
});

it('reads no entry from its new place before that is written', () => {
  const t = scattered(12, 70_000, 0);
  const held: (() => void)[] = [];
  const run = t.disk.run.bind(t.disk);
  t.disk.run = (task, then) => {
    const isMove = t.isMoved() && held.length === 0 && task.type === 'write';
    if (!isMove) return run(task, then);
    held.push(() => run(task, then));
    // The held batch has its latest entry too.
    t.busy.compactTo = () => {};
  };
  t.fillUntil(t.isMoved);
  t.log.takeFetched();
  expect([t.read(2), t.log.fault]).toEqual([undefined, undefined]);
  held[0]!();
  t.settle();
  expect(t.log.takeFetched()).toEqual([1]);
  expect(t.read(2)).toEqual(entriesOf(1, 2, 2, 1, 20));
});

it('reads each scattered entry once', () => {
  const t = scattered(12, 70_000);
  t.fillUntil(t.isMoved);
  expect(t.reads.count).toBe(12);
});

it.each(['truncated', 'compacted'])('starts over if the log is %s between two reads', (change) => {
  const t = scattered(6, 70_000);
  const held = t.hold(5);
  t.fillUntil(() => held.length > 0);
  const term = change === 'truncated' ? 2 : 1;
  if (change === 'truncated') t.add(1, 3, 20, term);
  else t.idle.compactTo(1);
  held[0]!();
  t.fillUntil(t.isMoved);
  expect(t.read(2)).toEqual(entriesOf(1, 2, 2, 1, 20));
  expect(t.read(3)).toEqual(entriesOf(1, 3, 3, term, 20));
});
