/** Random histories of members that share values, and planted bugs that they must expose. */
import { afterEach, expect, test, vi } from 'vitest';
import { Transfers } from '../../src/gossip/values/transfers.ts';
import { SerfMembers } from '../../src/swim/serf-members.ts';
import { sized } from '../soak/sized.ts';
import { runHistory } from './value-history.ts';

const seeds = sized({ short: 60, full: 2_000 });

test(`${seeds} histories keep every promise`, { timeout: seeds * 5_000 }, async () => {
  const faults: string[] = [];
  for (let seed = 1; seed <= seeds; seed++) {
    const [first] = await runHistory(seed);
    if (first !== undefined) faults.push(`seed ${seed}: ${first}`);
  }
  expect(faults).toEqual([]);
});

const bugs = {
  'leave() discards unsent writes': {
    finding: /^leave:/,
    plant: () => vi.spyOn(Transfers.prototype, 'handOver').mockResolvedValue([]),
  },
  'a member that returns under its name shares no values': {
    finding: /^(lost|split):/,
    plant() {
      const { get, mergeState } = SerfMembers.prototype;
      // Each member keeps taking those for gone that had left when it joined.
      const gone = new WeakMap<SerfMembers, readonly string[]>();
      vi.spyOn(SerfMembers.prototype, 'mergeState').mockImplementation(function (
        this: SerfMembers,
        state,
      ) {
        gone.set(this, [
          ...(gone.get(this) ?? []),
          ...state.leftMembers.filter((name) => !this.get(name)),
        ]);
        mergeState.call(this, state);
      });
      vi.spyOn(SerfMembers.prototype, 'get').mockImplementation(function (this: SerfMembers, name) {
        const member = get.call(this, name);
        return member && gone.get(this)?.includes(name) ? { ...member, status: 'left' } : member;
      });
    },
  },
  'a pull resolves from any member': {
    finding: /^pull:/,
    plant() {
      const { compared } = Transfers.prototype;
      vi.spyOn(Transfers.prototype, 'compared').mockImplementation(function (
        this: Transfers,
        comparison,
      ) {
        compared.call(this, { ...comparison, isSynced: true });
      });
    },
  },
};

afterEach(() => void vi.restoreAllMocks());

test.each(Object.entries(bugs))('the histories notice if %s', async (_, { plant, finding }) => {
  plant();
  for (let seed = 1; seed <= seeds; seed++) {
    if ((await runHistory(seed)).some((fault) => finding.test(fault))) return;
  }
  expect.fail('no history exposed the bug');
});
