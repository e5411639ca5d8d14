import { expect, test } from 'vitest';
import { engineDefaults } from '../settings.ts';
import { busyEntriesPerTick, quietTicksMin, SnapshotPace } from './snapshot-pace.ts';

test.each([
  ['pauses while the log is busy', busyEntriesPerTick, 0, true],
  ['does not pause while the log is quiet', busyEntriesPerTick - 1, 0, false],
  ['stops pausing once many entries have accumulated', 100_000, 0, false],
  ['stops pausing once many bytes have accumulated', busyEntriesPerTick, 2 ** 25, false],
])('creating a snapshot %s', (_, entries, bytes, isSlow) => {
  let written = { entries: 1e9, bytes: 1e9 };
  const pace = new SnapshotPace(() => written, engineDefaults);
  written = { entries: 1e9 + entries, bytes: 1e9 + bytes };
  pace.tick();
  expect(pace.isSlow).toBe(isSlow);
});

test('keeps pausing when overload makes the entries fewer, until the log is quiet', () => {
  let written = { entries: 0, bytes: 0 };
  const pace = new SnapshotPace(() => written, engineDefaults);
  let entries = busyEntriesPerTick;
  for (let tick = 0; tick < 20; tick++) {
    entries += tick % 2;
    written = { entries, bytes: 0 };
    pace.tick();
    expect(pace.isSlow).toBe(true);
  }
  for (let tick = 0; tick < quietTicksMin; tick++) pace.tick();
  expect(pace.isSlow).toBe(false);
});

test.each([
  ['small entries', 1_000, 2 ** 16, 200_000],
  ['large entries', 128, 2 ** 23, 1_024],
  ['no entries', 0, 0, 0],
  ['too many bytes', 1_000, 2 ** 25, 0],
])("limits the receiver's pauses after a transfer with %s", (_, entries, bytes, spareEntries) => {
  let written = { entries: 0, bytes: 0 };
  const pace = new SnapshotPace(() => written, engineDefaults);
  written = { entries, bytes };
  expect(pace.spareEntries).toBe(spareEntries);
});
