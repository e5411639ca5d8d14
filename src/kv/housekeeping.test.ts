import { expect, test, vi } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import type { Done } from '../ports/callbacks.ts';
import type { Space } from '../ports/disk.ts';
import { Housekeeping } from './housekeeping.ts';

type Init = ConstructorParameters<typeof Housekeeping>[0];

/** Creates housekeeping for a fake member with a 200 MiB volume and a manual clock. */
function keeping(more: Partial<Init> = {}) {
  const volume = { freeBytes: 100 * 2 ** 20, totalBytes: 200 * 2 ** 20 };
  const alarms: { memberId: bigint; alarm: string }[] = [];
  const lines: string[] = [];
  const timers: (() => void)[] = [];
  const listeners: ((applied: object) => void)[] = [];
  let nowMs = 0;
  const size = { usedBytes: 0, fileBytes: 0 };
  const log = {
    space: 'enough',
    savesSpace: false,
    writtenBytes: 0,
    releaseReserve() {
      volume.freeBytes += 12 * 2 ** 20;
    },
  };
  const model = { alarms, compacting: false, revision: 1000, compactRevision: 0, size: () => size };
  const init = {
    member: { engine: { log } },
    proposer: {
      leadership: { isLeader: true },
      pendingBytes: 0,
      async propose({
        action,
        revision,
        ...alarm
      }: {
        action: string;
        revision?: number;
        memberId: bigint;
        alarm: string;
      }) {
        if (revision !== undefined) model.compactRevision = revision;
        else if (action === 'activate') alarms.push(alarm);
        else alarms.length = 0;
      },
      readIndex: async () => {},
    },
    machine: {
      model,
      writeSoon: () => () => true,
      watchWrite: () => () => true,
      shrink: (done: Done) =>
        done(size.usedBytes < volume.freeBytes ? null : new QuorateError('disk-full', 'no space')),
      isComplete: true,
      unflushedBytes: 0,
      onApplied(listener: (applied: object) => void) {
        listeners.push(listener);
        return () => {};
      },
      onReplaced: () => () => {},
    },
    clock: {
      monotonicMs: () => nowMs,
      after: (_ms: number, callback: () => void) => {
        timers.push(callback);
        return () => {};
      },
    },
    logger: { debug() {}, warn: (_facts: object, line: string) => void lines.push(line) },
    disk: { space: (answer: (space: Space) => void) => answer(volume) },
    memberId: () => 7n,
    quotaBytes: 2 ** 31,
    autoCompaction: { mode: 'periodic', retention: 0 },
    ...more,
  };
  // The fakes implement only what housekeeping uses.
  const housekeeping = new Housekeeping(init as unknown as Init);
  const pass = async (ms: number): Promise<void> => {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 250) {
      for (const timer of timers.splice(0)) timer();
      await new Promise(setImmediate);
    }
  };
  const write = (bytes: number): void => {
    log.writtenBytes += bytes;
    volume.freeBytes -= bytes;
    for (const listener of listeners) listener({ command: { type: 'put' } });
  };
  const { machine, proposer } = init;
  const compact = (): void => {
    Object.assign(model, {
      compacting: true,
      compactionStep: () => !Object.assign(model, { compacting: false }),
    });
    for (const listener of listeners) listener({ command: { type: 'compact' } });
  };
  const state = { housekeeping, size, log, machine, model, proposer, volume, alarms, lines };
  return { ...state, pass, write, compact };
}

test.each([
  ['a busy store flushes it by itself', { isBusy: true, usedBytes: 0 }, [0, 0]],
  ['an idle store flushes it a little later', { isBusy: false, usedBytes: 0 }, [0, 1]],
  ['a nearly full store flushes it at once', { isBusy: false, usedBytes: 0.7 * 2 ** 31 }, [1, 1]],
])('after history was removed, %s', async (_, { isBusy, usedBytes }, expected) => {
  const { machine, volume, size, pass, compact } = keeping();
  const writeSoon = vi.spyOn(machine, 'writeSoon');
  Object.assign(volume, { freeBytes: 2 ** 34, totalBytes: 2 ** 35 });
  machine.watchWrite = () => () => isBusy;
  size.usedBytes = usedBytes;
  await pass(250);
  compact();
  await pass(500);
  const soon = writeSoon.mock.calls.length;
  await pass(5_000);
  expect([soon, writeSoon.mock.calls.length]).toEqual(expected);
});

test('writes in flight count against the free disk space', async () => {
  const { housekeeping, proposer, pass } = keeping();
  await pass(250);
  Object.assign(proposer, { pendingBytes: 90 * 2 ** 20 });
  expect(housekeeping.hasSpace).toBe(true);
  Object.assign(proposer, { pendingBytes: 99_000_000 });
  expect(housekeeping.hasSpace).toBe(false);
  await expect(housekeeping.refuse()).rejects.toThrow(/disk is full.* 99000000 are being written/);
});

test.each([
  [15, 1, true],
  [15, 6, false],
  [30, 500, true],
])('with %i MiB free and %i MiB unflushed, hasSpace is %s', async (free, unflushed, hasSpace) => {
  const { housekeeping, machine, volume, pass } = keeping();
  volume.freeBytes = free * 2 ** 20;
  Object.assign(machine, { unflushedBytes: unflushed * 2 ** 20 });
  await pass(250);
  expect(housekeeping.hasSpace).toBe(hasSpace);
});

test.each([
  [0, false],
  [4, true],
])('if the volume holds %i MiB for the flush already, hasSpace is %s', async (held, hasSpace) => {
  const { housekeeping, machine, volume, pass } = keeping();
  Object.assign(volume, { freeBytes: 15 * 2 ** 20, flushingBytes: held * 2 ** 20 });
  Object.assign(machine, { unflushedBytes: 6 * 2 ** 20 });
  await pass(250);
  expect(housekeeping.hasSpace).toBe(hasSpace);
});

test('a flush that ends during a measurement is counted once', async () => {
  const answers: ((space: Space) => void)[] = [];
  const disk = { space: (answer: (space: Space) => void) => void answers.push(answer) };
  const { housekeeping, machine, volume, pass } = keeping({ disk });
  Object.assign(machine, { unflushedBytes: 6 * 2 ** 20 });
  await pass(250);
  Object.assign(machine, { unflushedBytes: 0 });
  answers[0]!({ ...volume, freeBytes: 15 * 2 ** 20 });
  expect(housekeeping.hasSpace).toBe(true);
});

test('a burst between two polls raises the alarm before the disk is full', async () => {
  const { housekeeping, volume, alarms, pass, write } = keeping();
  await pass(250);
  while (alarms.length === 0 && volume.freeBytes > 0) write(2 ** 18);
  expect(housekeeping.hasSpace).toBe(false);
  expect(volume.freeBytes).toBeGreaterThan(5 * 2 ** 20);
});

test('writes to a disk with plenty of space cause no extra measurements', async () => {
  let count = 0;
  const space = (answer: (space: Space) => void): void => {
    count++;
    answer({ freeBytes: 2 ** 34, totalBytes: 2 ** 35 });
  };
  const { pass, write } = keeping({ disk: { space } });
  await pass(250);
  for (let left = 100; left > 0; left--) write(2 ** 20);
  expect(count).toBe(1);
});

test('raises and logs the no-space alarm when the disk is nearly full, and clears it once space is freed', async () => {
  const { housekeeping, volume, alarms, lines, pass } = keeping();
  await pass(1_000);
  expect([housekeeping.hasSpace, alarms]).toEqual([true, []]);
  volume.freeBytes = 3 * 2 ** 20;
  await pass(1_000);
  expect(housekeeping.hasSpace).toBe(false);
  expect(alarms).toEqual([{ type: 'alarm', memberId: 7n, alarm: 'no-space' }]);
  expect(lines).toEqual([
    expect.stringContaining(`the disk is full: ${3 * 2 ** 20} bytes are free`),
  ]);
  await expect(housekeeping.refuse()).rejects.toMatchObject({ code: 'no-space' });
  volume.freeBytes = 90 * 2 ** 20;
  await pass(10_000);
  expect([housekeeping.hasSpace, alarms]).toEqual([true, []]);
  expect(lines.at(-1)).toContain('space is available again');
  housekeeping.close();
});

test('free pages in the database file count as free disk space, unless the Raft log is already using its emergency reserve', async () => {
  const { housekeeping, volume, size, log, alarms, pass } = keeping();
  volume.freeBytes = 3 * 2 ** 20;
  size.fileBytes = size.usedBytes = 180 * 2 ** 20;
  await pass(1_000);
  expect([housekeeping.hasSpace, log.savesSpace]).toEqual([false, true]);
  size.usedBytes /= 2;
  await pass(6_000);
  expect([housekeeping.hasSpace, alarms]).toEqual([true, []]);
  log.space = 'reserve';
  expect(housekeeping.hasSpace).toBe(false);
  volume.freeBytes = 2 ** 31;
  await pass(250);
  expect(log.savesSpace).toBe(false);
});

test('defragmentation on a full disk frees the emergency space reserve only if the database copy then fits', async () => {
  const { housekeeping, volume, size, pass } = keeping();
  volume.freeBytes = 0;
  size.usedBytes = 50 * 2 ** 20;
  await pass(250);
  await expect(housekeeping.defragment()).rejects.toMatchObject({ code: 'disk-full' });
  expect(volume.freeBytes).toBe(0);
  size.usedBytes = 4 * 2 ** 20;
  await Promise.all([housekeeping.defragment(), pass(1_000)]);
});

test('history may be compacted early until the disk has enough space to clear the alarm', async () => {
  const { housekeeping, size, volume, pass } = keeping();
  size.usedBytes = size.fileBytes = 1000;
  const limits: number[] = [];
  for (const mebibytes of [10, 5, 10, 20]) {
    volume.freeBytes = mebibytes * 2 ** 20;
    await pass(250);
    limits.push(housekeeping.fill.limitBytes);
  }
  expect(limits).toEqual([2 ** 31, 1000, 1000, 2 ** 31]);
});

test("history may be compacted early during another member's alarm", () => {
  const { housekeeping, size, model } = keeping();
  size.usedBytes = 1000;
  Object.assign(model, { isFull: true });
  expect(housekeeping.fill.limitBytes).toBe(1000);
});

test.each([
  { isEmbedded: true, space: 'reserve', usedBytes: 1000, shrinks: 1 },
  { isEmbedded: true, space: 'reserve', usedBytes: 2 ** 23, shrinks: 0 },
  { isEmbedded: true, space: 'enough', usedBytes: 1000, shrinks: 0 },
  { isEmbedded: false, space: 'reserve', usedBytes: 1000, shrinks: 0 },
])('an emptied store returns the space that its log needs: %o', async (given) => {
  const { machine, log, size, volume, pass } = keeping({ isEmbedded: given.isEmbedded });
  let shrinks = 0;
  machine.shrink = () => void shrinks++;
  log.space = given.space;
  volume.freeBytes = 3 * 2 ** 20;
  Object.assign(size, { usedBytes: given.usedBytes, fileBytes: 180 * 2 ** 20 });
  await pass(5_000);
  expect(shrinks).toBe(given.shrinks);
});
