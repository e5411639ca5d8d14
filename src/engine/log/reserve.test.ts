import { expect, it } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import type { DiskResult } from './disk-operation.ts';
import { DiskRequests } from './disk-requests.ts';
import { Reserve } from './reserve.ts';

const smallFile = { kind: 'file', sizeBytes: 8 } as const;

/** Runs `make` until it creates the file. */
function creating(existing: DiskResult) {
  const disk = new DiskRequests();
  const reserve = new Reserve(disk, true);
  reserve.make(32, 0, () => {});
  const space = { freeBytes: 100, totalBytes: 100 };
  for (;;) {
    const { id, task } = disk.take()[0]!;
    if (task.type === 'create') return { reserve, mayPause: () => task.mayPause?.() };
    disk.complete(id, task.type === 'stat' ? existing : task.type === 'space' ? space : null);
  }
}

it('grows the reserve slowly, until a full disk needs its space', () => {
  const { reserve, mayPause } = creating(smallFile);
  expect(mayPause()).toBe(true);
  reserve.release(() => {});
  expect(mayPause()).toBe(false);
});

it('creates a missing reserve at full speed', () => {
  expect(creating(new QuorateError('file-not-found', 'reserve')).mayPause()).toBe(false);
});

it('does not pause while proposals wait for the reserve', () => {
  const { reserve, mayPause } = creating(smallFile);
  reserve.wasNeeded = true;
  expect(mayPause()).toBe(false);
});

it('does not pause on a nearly full disk', () => {
  const { reserve, mayPause } = creating(smallFile);
  reserve.isUrgent = true;
  expect(mayPause()).toBe(false);
});
