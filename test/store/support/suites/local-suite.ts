/** Limiters, local sessions, caches and channels, on every backend. */
import { expect, it } from 'vitest';
import { bytes, json, type Store } from '../../../../src/store.ts';
import { Limit, patienceMs } from '../../../processes/waiting.ts';
import { numbers, rejects } from '../rig.ts';
import { localSite, metric, Visitor } from '../session-rig.ts';
import type { Instances } from './instances.ts';

/** Define it last, because caches and session copies keep reading until their store closes. */
export function localSuite(instances: () => Instances, isNative: boolean): void {
  const stores = () => instances().stores.slice(0, 2) as [Store, Store];
  const until = async (condition: () => Promise<boolean>): Promise<void> => {
    for (const limit = new Limit(patienceMs); !(await condition()); await instances().pass(10))
      if (limit.isOver()) throw new Error(`timed out waiting for ${condition}`);
  };

  it("admits a limiter's points, and at most the other instance's slack more", async () => {
    // No window ends during the test.
    const options = { points: 100, perMs: 2 ** 41, waitMs: patienceMs };
    const limiters = stores().map((store) => store.limiter('api', options));
    const answers: boolean[] = [];
    for (const at of numbers(300))
      void limiters[at % 2]!.take('ada').then(({ allowed }) => answers.push(allowed));
    await until(async () => answers.length === 300);
    expect(answers.filter(Boolean).length).toBeGreaterThanOrEqual(100);
    expect(answers.filter(Boolean).length).toBeLessThanOrEqual(110);
  });

  it('shows a browser its own session changes on both instances', async () => {
    const [a, b] = (await Promise.all(
      stores().map((store) => localSite(store, { timeoutMs: patienceMs })),
    )) as [string, string];
    const ada = new Visitor();
    for (const at of numbers(6)) expect(await ada.get(at % 2 ? a : b, 'add')).toBe(at + 1);
    const hits = () => metric(stores()[1], 'local_hits_total', 'sessions');
    if (isNative) await until(async () => (await ada.get(b)) === 6 && (await hits()) > 0);
    else expect(await hits()).toBe(0);
    const copied = new Visitor(ada);
    await ada.get(a, 'destroy');
    expect(await ada.get(b)).toBe(0);
    await until(async () => (await copied.get(b)) === 0);
  });

  it('caches values until another instance invalidates them', async () => {
    const [a, b] = stores().map((store) =>
      store.cache('prices', json<number>(), { ttlMs: 3_600_000, staleMs: 600_000 }),
    );
    let loads = 0;
    const get = () => b!.getOrSet('tea', () => ++loads, { tags: ['drinks'] });
    for (const which of [{ keys: ['tea'] }, { tags: ['drinks'] }, undefined]) {
      await until(async () => loads === (await get()));
      const before = loads;
      await (which ? a!.invalidate(which) : a!.clear());
      await until(async () => (await get()) > before);
    }
  });

  it("delivers a channel's messages in order, or rejects them on etcd", async () => {
    const [a, b] = stores().map((store) => store.channel('café/1', bytes));
    const messages = b!.subscribe();
    if (!isNative) {
      await rejects(a!.publish(Uint8Array.of(1)), 'native-store-required', 'channels');
      await rejects(messages.next(), 'native-store-required');
      return;
    }
    await messages.ready;
    const sizes = [...numbers(50), 2 ** 20, 7];
    await Promise.all(sizes.map((size) => a!.publish(new Uint8Array(size))));
    await rejects(a!.publish(new Uint8Array(2 ** 20 + 1)), 'request-too-large', '1048577');
    for (const size of sizes) expect((await messages.next()).value.value.length).toBe(size);
    await messages.return!();
  });
}
