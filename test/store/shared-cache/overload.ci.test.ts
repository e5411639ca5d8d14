/** A cache has queues of its own, which must not fill with calls whose callers have given up. */
import { expect, it } from 'vitest';
import { numbers, rig } from '../support/rig.ts';
import { caches } from './caches.ts';

const entries = (count: number) => numbers(count).map((at) => ({ key: `${at}`, value: '' }));

/** A store that takes 200 ms for each request of this kind, which holds at most about 500 keys. */
async function slow(kind: string, options = {}) {
  const t = caches(options, rig('native', {}, { timeoutMs: 1_000 }));
  await t.within(100, t.here.setMany(['hot', 'old'].map((key) => ({ key, value: 'old' }))));
  t.inject(kind, (send) => t.sleep(200).then(send), Infinity);
  let [count, successes] = [0, 0];
  /** Starts `calls` calls every 100 ms, and resolves to the number of successes meanwhile. */
  const load = async (
    durationMs: number,
    calls: number,
    call: (key: string) => Promise<unknown>,
  ) => {
    const before = successes;
    for (let passedMs = 0; passedMs < durationMs; passedMs += 100) {
      for (const _ of numbers(calls))
        void call(`${count++}`).then(
          (hit) => hit === false || successes++,
          () => {},
        );
      await t.pass(100);
    }
    return successes - before;
  };
  return { ...t, load };
}

it('overloaded writes keep succeeding', async () => {
  const { here, load } = await slow('cache-write');
  const set = (key: string) => here.set(key, 'new');
  await load(2_000, 500, set);
  expect(await load(2_000, 500, set)).toBeGreaterThan(2_000);
});

it('a dropped write leaves no old value, and one with a longer timeout is kept', async () => {
  const { here, there, load, pass, within } = await slow('cache-write');
  await load(100, 6_000, (key) => here.set(key, 'new'));
  await pass(1_200);
  const dropped = here.set('old', 'new').catch((error: unknown) => error);
  const patient = here.setMany(entries(250), { timeoutMs: 10_000 });
  const [error] = await within(2_000, Promise.all([dropped, patient]));
  expect(error).toMatchObject({ code: 'timeout', maybeApplied: false });
  expect(await within(250, there.get('old'))).toBeUndefined();
});

it('the backlog of an outage, and a batch that outlasts its timeout, clear nothing', async () => {
  const { here, there, store, cluster, load, pass, within } = await slow('cache-write');
  for (const _ of numbers(2)) {
    cluster.setConnected(store, false);
    await load(2_000, 25, (key) => here.set(key, 'new'));
    await pass(1_000);
    cluster.setConnected(store, true);
    await pass(10_000);
  }
  await within(5_000, here.setMany(entries(4_000)));
  expect(await within(250, there.get('hot'))).toBe('old');
});

it('overloaded reads keep hitting, and a later burst may use all of waitMs', async () => {
  const { here, load, pass } = await slow('cache-read', { waitMs: 1_500 });
  const get = async () => (await here.get('hot')) === 'old';
  await load(5_000, 500, get);
  expect(await load(2_000, 500, get)).toBeGreaterThan(3_000);
  await pass(3_000);
  expect((await load(600, 500, get)) + (await load(1_500, 0, get))).toBe(3_000);
});
