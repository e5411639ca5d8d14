import { expect, vi } from 'vitest';
import { FakeMember } from '../../../test/cluster/unit/fake-member.ts';
import { applicationOf } from '../../../test/cluster/unit/parts.ts';
import { like } from '../../../test/cluster/unit/patterns.ts';
import { cases, down, hang, type Rig, settingsOf, test } from '../../../test/cluster/unit/rig.ts';
import type { CoordinatorRequest } from '../messages.ts';
import { FirstBackup, type FirstBackupInit } from './first-backup.ts';

function backingUp(rig: Rig, more: Partial<FirstBackupInit> = {}) {
  const fake = new FakeMember(rig, 2);
  const archiver = fake.control.archiver({ archive: rig.archive(), retentionMs: 1e9 });
  const markBackedUp = vi.fn(async () => {});
  const first = new FirstBackup({
    ports: rig.ports,
    member: fake.control,
    settings: settingsOf(),
    hasClaimed: false,
    lacksBackup: true,
    archiver: () => archiver,
    markBackedUp,
    ...more,
  });
  return { fake, first, markBackedUp, flush: vi.spyOn(archiver, 'flush') };
}

cases<[Partial<FirstBackupInit>, leader: number, uploads: number, marks: number]>(
  'the first backup of %s',
  {
    'a new store': [{}, 1, 1, 1],
    'a store without a leader': [{}, 0, 1, 1],
    'a store that another member leads': [{}, 2, 0, 1],
    'a new epoch': [{ lacksBackup: false, hasClaimed: true }, 1, 1, 0],
    'a resumed member': [{ lacksBackup: false }, 1, 0, 0],
  },
  async (rig, init, leader, uploads, marks) => {
    const { first, fake, flush, markBackedUp } = backingUp(rig, init);
    fake.system.leader = leader;
    expect([first.isDue, first.barsEntry]).toEqual([uploads + marks > 0, marks > 0]);
    expect([await first.complete(), first.isDue]).toEqual([undefined, false]);
    expect([flush.mock.calls.length, markBackedUp.mock.calls.length]).toEqual([uploads, marks]);
  },
);

test('a failed upload is repeated, and a slow one goes on', async (rig) => {
  const { first, flush } = backingUp(rig);
  flush.mockImplementationOnce(down);
  expect(await first.complete()).toBe('the first backup is not complete (down)');
  rig.on('', hang);
  expect([await first.complete(), rig.elapsedMs]).toEqual([
    like('…(it is still uploading)'),
    3_000,
  ]);
  expect(await first.complete()).toContain('did not respond');
  expect(flush).toHaveBeenCalledTimes(2);
});

test('nothing happens without an uploader', async (rig) => {
  const { first } = backingUp(rig, { archiver: () => undefined });
  first.uploadFor(applicationOf());
  await rig.pass();
  expect([await first.complete(), first.barsEntry, rig.lines]).toEqual([
    'the first backup has not started',
    true,
    [],
  ]);
});

test('an upload for an applicant lets it in, and one for a member completes the backup', async (rig) => {
  const { first, flush } = backingUp(rig);
  flush.mockImplementationOnce(down).mockResolvedValue([]);
  const after = async (request: CoordinatorRequest) => {
    first.uploadFor(request);
    first.uploadFor(request);
    await rig.pass();
    return [flush.mock.calls.length, first.barsEntry, first.isDue];
  };
  expect(await after({ type: 'status' })).toEqual([0, true, true]);
  expect(await after(applicationOf())).toEqual([1, true, true]);
  expect(await after(applicationOf())).toEqual([2, false, true]);
  expect(await after(applicationOf())).toEqual([2, false, true]);
  expect(await after({ type: 'ask', id: 'q' })).toEqual([3, false, false]);
  rig.expectLog('debug: the first backup failed err=down');
});
