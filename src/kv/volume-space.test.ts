import { expect, test } from 'vitest';
import { VolumeSpace } from './volume-space.ts';

const MIB = 2 ** 20;

test('the alarm stays while a postponed flush leaves no room, although nothing must be deleted', () => {
  const log = { space: 'enough', savesSpace: false, releaseReserve() {}, writtenBytes: 0 } as const;
  const volume = new VolumeSpace({ ...log });
  const space = { freeBytes: 10 * MIB, totalBytes: 64 * MIB };
  volume.update(space, { unusedBytes: 0, unflushedBytes: 6 * MIB });
  expect([volume.hasRecovered, volume.mayClearAlarm]).toEqual([true, false]);
  volume.update(space, { unusedBytes: 0, unflushedBytes: 0 });
  expect(volume.mayClearAlarm).toBe(true);
});
