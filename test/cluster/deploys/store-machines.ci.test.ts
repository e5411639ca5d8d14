/** `store.machine()` keeps its promises through simulated deploys and faults, and each check catches a planted bug. */
import { afterEach, expect, it, vi } from 'vitest';
import { Batch } from '../../../src/store/machines/batch.ts';
import { Commit } from '../../../src/store/machines/commit.ts';
import { Copy } from '../../../src/store/machines/copy.ts';
import { FollowedCopy } from '../../../src/store/machines/followed-copy.ts';
import { WriteBuffer } from '../../../src/store/writes/write-buffer.ts';
import { sized } from '../../soak/sized.ts';
import { runMachineDeploys } from '../rigs/store-machines/random-deploys.ts';

afterEach(() => void vi.restoreAllMocks());

it('breaks no promise through canaries, rollbacks, faults, restores and recoveries', async () => {
  const covered = new Set<string>();
  const wanted = ['a compaction', 'a restore', 'no-space', 'refused', 'timeout'];
  // Seed 5 is the first with a compaction.
  const { first, last } = sized({ short: { first: 5, last: 6 }, full: { first: 1, last: 100 } });
  for (let seed = first; seed <= last || wanted.some((each) => !covered.has(each)); seed++) {
    expect(seed, `covered only ${[...covered]}`).toBeLessThan(last + 20);
    const { violations, seen, story } = await runMachineDeploys(seed);
    expect(violations, `seed ${seed}\n${story}`).toEqual({});
    for (const each of seen) covered.add(each);
  }
});

/** Calls `bug` in place of every twentieth call of a method. */
function sometimes<Target extends object>(
  target: Target,
  method: keyof Target,
  bug: (original: () => unknown) => unknown,
) {
  const original = target[method] as (...args: unknown[]) => unknown;
  let calls = 0;
  vi.spyOn(target as Record<string, typeof original>, method as string).mockImplementation(
    function (this: unknown, ...args) {
      const call = () => original.apply(this, args);
      return ++calls % 20 === 0 ? bug(call) : call();
    },
  );
}

it.each<[string, string, () => unknown]>([
  [
    'linearizable',
    'reads are not validated',
    () => vi.spyOn(Batch.prototype, 'read').mockReturnValue(),
  ],
  [
    'linearizable',
    'a stale copy answers',
    () => vi.spyOn(FollowedCopy.prototype, 'confirm').mockResolvedValue(true),
  ],
  [
    'once',
    'an applied batch runs again',
    () =>
      sometimes(Commit.prototype, 'send', async (send) => ({
        ...Object(await send()),
        isApplied: false,
      })),
  ],
  ['jobs', 'a push is dropped', () => sometimes(WriteBuffer.prototype, 'absorb', () => {})],
  ['whole', 'the copy misses a change', () => sometimes(Copy.prototype, 'take', () => {})],
])('the check "%s" notices that %s', async (check, _, plant) => {
  plant();
  const found = new Set<string>();
  for (let seed = 1; seed <= 10 && !found.has(check); seed++)
    for (const name of Object.keys((await runMachineDeploys(seed, ['partition'])).violations))
      found.add(name);
  expect(found).toContain(check);
});
