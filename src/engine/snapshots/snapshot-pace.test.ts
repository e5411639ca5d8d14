import { expect, test } from 'vitest';
import { engineDefaults } from '../settings.ts';
import { busyEntriesPerTick, quietTicksMin, SnapshotPace } from './snapshot-pace.ts';

test.each([
  ['pauses while the log is busy', busyEntriesPerTick, 0, true],
  ['does not pause while the log is quiet', busyEntriesPerTick - 1, 0, false],
  ['stops pausing once many entries have accumulated', 100_000, 0, false],
  ['stops pausing once many bytes have accumulated', busyEntriesPerTick, 2 ** 25, false],
])('creating a snapshot %s', (_, entries, bytes, isSlow) => {
  const pace = new SnapshotPace({ entries: 1e9, bytes: 1e9 }, engineDefaults);
  pace.tick({ entries: 1e9 + entries, bytes: 1e9 + bytes });
  expect(pace.isSlow).toBe(isSlow);
});

test('keeps pausing when overload makes the entries fewer, until the log is quiet', () => {
  const pace = new SnapshotPace({ entries: 0, bytes: 0 }, engineDefaults);
  let entries = busyEntriesPerTick;
  for (let tick = 0; tick < 20; tick++) {
    entries += tick % 2;
    pace.tick({ entries, bytes: 0 });
    expect(pace.isSlow).toBe(true);
  }
  for (let tick = 0; tick < quietTicksMin; tick++) pace.tick({ entries, bytes: 0 });
  expect(pace.isSlow).toBe(false);
});
