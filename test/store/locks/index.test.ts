/** The cache of which locks have keys: its answers, and when it reads the key space. */
import { expect, it, vi } from 'vitest';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import { LockIndex } from '../../../src/primitives/native/lock-index.ts';
import { body, RuleRig } from '../support/rule-rig.ts';

function lockIndex() {
  const { model } = new RuleRig().machine;
  const index = new LockIndex(model);
  const keyOf = (name: string) => toBytes(`quorate/lock/${name}`);
  return {
    index,
    builds: vi.spyOn(model, 'keysOfShortRange'),
    scans: vi.spyOn(model, 'keys'),
    has: (lock: string) => index.hasKeys(`quorate/lock/${lock}/`),
    put: (name: string) =>
      index.observe(model.change([{ key: keyOf(name), value: body, lease: 0n }])),
    delete: (name: string) =>
      index.observe(model.change([{ key: keyOf(name), value: undefined, rangeEnd: toBytes('') }])),
  };
}

it('the lock index reads the keys once, and then follows their creation and deletion', () => {
  const t = lockIndex();
  t.put('a/1');
  expect([t.has('a'), t.has('b')]).toEqual([true, false]);
  for (const name of ['a/2', 'a/2', 'b/1', 'c']) t.put(name);
  t.delete('a/1');
  expect([t.has('a'), t.has('b'), t.has('c')]).toEqual([true, true, false]);
  t.delete('a/2');
  expect(t.has('a')).toBe(false);
  for (let lookup = 0; lookup <= 10_000; lookup++) t.has('a');
  expect(t.builds).toHaveBeenCalledOnce();
  expect(t.scans).not.toHaveBeenCalled();
});

it("the lock index counts a lock's keys once it is built, and no other prefix", () => {
  const t = lockIndex();
  const counts = () => ['a/', 'b/', 'a/x/'].map((rest) => t.index.keyCount(`quorate/lock/${rest}`));
  for (const name of ['a/1', 'a/x/2']) t.put(name);
  expect(counts()).toEqual([undefined, undefined, undefined]);
  t.has('a');
  expect(counts()).toEqual([2, 0, undefined]);
  expect(t.index.keyCount('other/a/')).toBeUndefined();
});

it('with too many keys to index, 10,000 lookups scan their own lock before the next attempt to index', () => {
  const t = lockIndex();
  t.put('a/1');
  t.builds.mockReturnValueOnce(undefined);
  expect([t.has('a'), t.has('b')]).toEqual([true, false]);
  t.scans.mockRestore();
  for (let lookup = 1; lookup < 10_000; lookup++) t.has('b');
  expect(t.builds).toHaveBeenCalledOnce();
  expect(t.has('a')).toBe(true);
  expect(t.builds).toHaveBeenCalledTimes(2);
});

it('a cleared lock index is rebuilt by the next lookup', () => {
  const t = lockIndex();
  t.has('a');
  t.index.clear();
  t.put('a/1');
  expect(t.has('a')).toBe(true);
  expect(t.builds).toHaveBeenCalledTimes(2);
});
