import { expect, test } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import type { Done } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Space } from '../ports/disk.ts';
import type { OrderedStore } from '../ports/store.ts';
import { budgetedStore } from './budgeted-store.ts';
import { DiskBudget } from './disk-budget.ts';

const MIB = 2 ** 20;

test.each([
  ['is counted once', 10 + 12, 38],
  ['is counted before it shows', 10, 38],
  ['does not hide freed space', 4, 44],
  ['does not hide larger foreign files', 10 + 30, 24],
])('a write of 16 MiB that overlaps a measurement %s', (_, measuredMib, freeMib) => {
  let sizeMib = 10;
  const budget = new DiskBudget(
    {
      clock: { monotonicMs: () => 0 } as Clock,
      disk: {
        space: (answer) => answer({ freeBytes: 2 ** 40, totalBytes: 2 ** 40 }),
        size: (answer) => answer(sizeMib * MIB),
      },
    },
    64 * MIB,
  );
  const ignore = (): void => {};
  budget.measure(ignore);
  budget.spend({ path: 'reserve', bytes: 16 * MIB }, ignore, (ended) => {
    sizeMib = measuredMib;
    budget.measure(() => ended(null));
  });
  let space: Space | undefined;
  budget.space((result) => {
    space = result as Space;
  });
  expect(Math.round(space!.freeBytes / MIB)).toBe(freeMib);
});

test.each([
  ['a flush', true, 1_024, 16],
  ['a flush on a volume with less room than the budget', true, 40, 2],
  ['another write', false, 1_024, 0],
])('reports how much of the free space it holds for %s', (_, isFlush, volumeMib, heldMib) => {
  const budget = new DiskBudget(
    {
      clock: { monotonicMs: () => 0 } as Clock,
      disk: {
        space: (answer) => answer({ freeBytes: volumeMib * MIB, totalBytes: 2 ** 40 }),
        size: (answer) => answer(10 * MIB),
      },
    },
    64 * MIB,
  );
  const held: number[] = [];
  const note = (): void =>
    budget.space((space) => held.push(Math.round((space as Space).flushingBytes! / MIB)));
  note();
  budget.spend({ path: 'kv', bytes: 16 * MIB, isFlush }, note, (ended) => {
    note();
    ended(null);
  });
  expect(held).toEqual([0, heldMib, 0]);
});

test.each([1, 8])("counts a store's growth once, if a write of %i MiB fails", (writtenMib) => {
  let fileBytes = 20 * MIB;
  const budget = new DiskBudget(
    {
      clock: { monotonicMs: () => 0 } as Clock,
      disk: {
        space: (answer) => answer({ freeBytes: 2 ** 40, totalBytes: 2 ** 40 }),
        size: (answer) => answer(fileBytes),
      },
    },
    64 * MIB,
  );
  const ignore = (): void => {};
  budget.measure(ignore);
  const failing = {
    get: ignore,
    range: ignore,
    size: () => ({ fileBytes, usedBytes: fileBytes }),
    write(_batch: unknown, done: Done) {
      fileBytes += 12 * MIB;
      done(new QuorateError('disk-full', 'simulated'));
    },
  };
  const store = budgetedStore(failing as unknown as OrderedStore, 'kv', budget);
  store.write([{ key: new Uint8Array(1), value: new Uint8Array(writtenMib * MIB) }], ignore);
  expect(Math.round(budget.freeBytes / MIB)).toBe(32);
});
