import { expect } from 'vitest';
import { test } from '../../../test/cluster/unit/rig.ts';
import { QuorateError } from '../../base/errors.ts';
import { isTransient } from '../startup/start-errors.ts';
import { Notices, runRestore } from './notices.ts';

test('the advice to restore can be pasted', ({ memory: bucket }) => {
  const own = { bucket, location: 'B' };
  const flagged = { ...own, flags: ['--bucket', "it's here"] };
  expect(runRestore(own)).toBe('call restoreCluster({ bucket }) of quorate/cluster');
  expect(runRestore(own, { force: true })).toContain('({ bucket, force: true })');
  expect(runRestore(flagged)).toBe("run: quorate restore --bucket 'it'\\''s here'");
  expect(runRestore(flagged, { force: true })).toMatch(/here' --force$/);
});

test('a wait is logged at growing intervals, which a reset starts again', async (rig) => {
  const notices = new Notices(rig.clock, rig.logger, 100);
  for (; rig.elapsedMs <= 500; await rig.pass(100)) {
    if (rig.elapsedMs === 400) notices.reset();
    notices.waiting(`at ${rig.elapsedMs}`);
  }
  rig.expectLog('warn: at 100', 'warn: at 300', 'warn: at 500');
});

test('the intervals also grow after a notice that is due at once', async (rig) => {
  const notices = new Notices(rig.clock, rig.logger, 0);
  for (; rig.elapsedMs <= 4_000; await rig.pass(500)) notices.waiting(`at ${rig.elapsedMs}`);
  rig.expectLog('warn: at 0', 'warn: at 1000', 'warn: at 3000');
});

test('a start is retried after races and outages, but not after local faults', () => {
  const passing = ['name-taken', 'removed-member', 'timeout', 'bucket-failed'] as const;
  const lasting = ['disk-full', 'directory-locked', 'address-in-use', 'wrong-secret'] as const;
  expect(
    [...passing, ...lasting].filter((code) => isTransient(new QuorateError(code, ''))),
  ).toEqual(passing);
  expect(isTransient({ code: 'name-taken' })).toBe(false);
});
