import { expect, it, vi } from 'vitest';
import { upgradeTagOf } from '../../engine/cluster/upgrade-tag.ts';
import { silentLogger } from '../../ports/logger.ts';
import { RollbackWindow } from './rollback-window.ts';

it('windows that open together start at the same time, although the clock moves', () => {
  let nowMs = 1_000;
  const setTags = vi.fn(async (_id: number, _tags: Record<string, string>) => {});
  const member = {
    knows: (release: string) => release === 'release-0.6',
    allSupport: () => true,
    hasDataOf: () => false,
    wallMs: () => nowMs++,
    nowMs: () => 0,
    isSystemCurrent: true,
    system: { members: [{ id: 1, incarnation: 1, tags: {} }] },
    logger: silentLogger,
    setTags,
  };
  const host = { member, settings: { rollbackWindowMs: 60_000 }, candidates: () => [] };
  new RollbackWindow(host as never).step({ members: [] } as never);
  expect(setTags.mock.lastCall![1]).toMatchObject({
    [upgradeTagOf('release-0.7')]: '1000',
    [upgradeTagOf('release-0.8')]: '1000',
  });
});
