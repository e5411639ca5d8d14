/** Random calls on keys with TTLs agree with a model, through restarts that leave a backlog of expired keys. */
import { expect, it } from 'vitest';
import { allFeatures } from '../../../src/base/features.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { featuresBefore } from '../../compat/features.ts';
import { numbers, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const rounds = 10;
const keys = [...numbers(5).map((at) => `key/${at}`), `key/${'long'.repeat(300)}`];

it.each([
  ['at the latest level', 0],
  ['at the level of 0.8', rounds],
  ['when the level is activated halfway', rounds / 2],
])('expired keys are gone for every call %s', async (_, activatedAt) => {
  const random = new SeededRandom(activatedAt + 1);
  const below = (count: number) => random.below(count);
  const { store, cluster, pass, records } = rig();
  const { memory } = cluster;
  const model = new Map<string, { value: string; endsMs: number }>();
  const live = (key: string) =>
    (model.get(key)?.endsMs ?? 0) > memory.service.nowMs ? model.get(key)!.value : undefined;
  let written = 0;
  const draft = () => ({
    value: `${++written}`,
    ttlMs: [undefined, 2_000, 5_000, 60_000][below(4)],
  });
  const note = (key: string, { value, ttlMs = Infinity }: ReturnType<typeof draft>) =>
    void model.set(key, { value, endsMs: memory.service.nowMs + ttlMs });
  const put = async (key: string) => {
    const next = draft();
    await store.put(key, next.value, next.ttlMs === undefined ? {} : { ttlMs: next.ttlMs });
    note(key, next);
  };
  const calls: ((key: string) => Promise<void>)[] = [
    put,
    async (key) => expect(await store.get(key)).toBe(live(key)),
    async (key) => {
      expect(await store.delete(key)).toBe(live(key) !== undefined);
      model.delete(key);
    },
    async (key) => {
      const [next, expected] = [draft(), below(2) ? model.get(key)?.value : undefined];
      const matches = expected === live(key);
      expect(await store.compareAndSet(key, { expected, ...next })).toBe(matches);
      if (matches) note(key, next);
    },
    async (key) => {
      const value = await store.transaction(async (txn) => {
        await txn.get('other');
        txn.put('other', '');
        const found = await txn.get(key);
        expect(found).toBe(live(key));
        return found;
      });
      expect(value).toBe(live(key));
    },
    async (key) => {
      // A range with the visits is too large to be checked key by key.
      const found = await all(store.entries({ from: key, to: below(2) ? `${key}!` : 'key0' }));
      expect(found.find((entry) => entry.key === key)?.value).toBe(live(key));
      expect(found.filter((entry) => !keys.includes(entry.key))).toEqual([]);
    },
  ];
  for (let round = 0; round < rounds; round++) {
    memory.features = round < activatedAt ? featuresBefore('release-0.9') : allFeatures;
    const visits = numbers(round < activatedAt ? 1_000 : 2_500);
    await Promise.all(visits.map((at) => store.put(`key/visit/${at}`, '', { ttlMs: 1_000 })));
    for (const key of keys) if (below(4) > 0) await put(key);
    if (round + 1 === activatedAt) memory.features = allFeatures;
    await cluster.backUp()();
    await memory.service.resume(memory.service.nowMs + [3_000, 10_000][below(2)]!);
    // Calls on different keys overlap, so that all of them meet the backlog.
    await Promise.all(
      keys.map(async (key) => {
        for (let left = 4; left > 0; left--) await calls[below(calls.length)]!(key);
      }),
    );
    await pass(below(4) * 1_000);
  }
  await pass(60_000);
  const kept = (await all(store.entries({ prefix: 'key/' }))).map(({ key }) => key);
  expect(kept).toEqual(keys.filter((key) => live(key) !== undefined));
  expect(records().filter((key) => /^#(ttl|alias)\//.test(key))).toEqual([]);
});
