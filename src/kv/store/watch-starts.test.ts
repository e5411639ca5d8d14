import { expect, it } from 'vitest';
import type { Replica } from '../../engine/group/replica.ts';
import { silentLogger } from '../../ports/logger.ts';
import type { AppliedCommand, KvMachine } from '../machine.ts';
import { WatchStarts } from './watch-starts.ts';

it.each([
  ['follow the announced entry', [1, 1, 1], 12],
  ["are a later leader's", [1, 2, 2], 11],
])('does not skip writes of the same turn that %s', async (_, terms, expected) => {
  const listeners = new Set<(applied: AppliedCommand) => void>();
  const onApplied: KvMachine['onApplied'] = (listener) => {
    listeners.add(listener);
    return () => listeners.delete(listener);
  };
  const machine = { model: { revision: 10 }, onApplied } as KvMachine;
  const core = { role: 'leader', term: 1, announcedIndex: 2 };
  const replica = { raft: { core }, appliedIndex: 0 } as Replica;
  const starts = new WatchStarts({ machine, logger: silentLogger, applied: async () => {} });
  const start = starts.of(replica);
  expect(starts.of(replica)).toBe(start);
  terms.forEach((term, at) => {
    core.term = term;
    for (const listener of listeners)
      listener({ index: 1 + at, revision: 11 + at } as AppliedCommand);
  });
  expect([await start, listeners.size]).toEqual([expected, 0]);
});
