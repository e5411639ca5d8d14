/** Key operations that programs written for release 0.2 rely on. */
import { describe, expect, it } from 'vitest';
import { rejects, rig } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  it('compareAndSet() with an undefined revision succeeds only if the key is absent', async () => {
    const { store } = rig(mode);
    const create = () => store.compareAndSet('k', { revision: undefined, value: 'v' });
    expect([await create(), await create()]).toEqual([true, false]);
  });

  it.each([
    [1, {}, 2, 'committed'],
    [1, { timeoutMs: 15_000 }, 2, 'timeout'],
    [99, {}, 10, 'timeout'],
  ])(
    'a transaction whose callback takes 11 s, with %i conflicts and the options %j, is rerun until it commits or times out',
    async (conflicts, options, runs, outcome) => {
      const t = rig(mode);
      const done = t.store.transaction(async (txn) => {
        await txn.get('k');
        if (t.seen.push(0) <= conflicts) await t.other.put('k', 'other');
        await t.sleep(11_000);
        txn.put('k', `${await txn.get('unread')}`);
        return 'committed';
      }, options);
      expect(
        await t.within(
          120_000,
          done.catch(({ code }) => code),
        ),
      ).toBe(outcome);
      expect(t.seen).toHaveLength(runs);
    },
  );

  it('warns once about a watch on counter, limit or queue keys, which emit no events in native mode', async () => {
    const t = rig(mode);
    for (const prefix of [
      '',
      'quorate/lock/',
      'quorate/counter/a',
      'quorate/counter/',
      'quorate/',
    ]) {
      t.store.watch({ prefix });
      await t.pass(0);
    }
    const expected = [
      { prefixes: ['quorate/counter/'] },
      { prefixes: ['quorate/limit/', 'quorate/queue/'] },
    ];
    expect(t.logged()).toEqual(mode === 'native' ? expected : []);
  });
});

it('times out a transaction whose commit gets no response', async () => {
  const t = rig();
  t.inject('write', () => new Promise(() => {}));
  const done = t.store.transaction((txn) => txn.put('k', 'v'));
  await rejects(t.within(10_000, done), 'timeout');
});

it('compareAndSet() returns false for a revision that is NaN, fractional or infinite', async () => {
  const { store } = rig();
  for (const revision of [Number.NaN, 1.5, Number.POSITIVE_INFINITY])
    expect(await store.compareAndSet('k', { revision, value: 'v' })).toBe(false);
  expect(await store.get('k')).toBeUndefined();
});

it("treats a transaction's `timeoutMs: null` as the default timeout", async () => {
  const { store } = rig();
  await store.transaction((txn) => txn.put('k', 'v'), JSON.parse('{"timeoutMs":null}'));
  expect(await store.get('k')).toBe('v');
});
