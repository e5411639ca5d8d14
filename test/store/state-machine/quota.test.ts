/** What still works in a store that has reached its quota. */
import { beforeEach, describe, expect, it } from 'vitest';
import type { Store } from '../../../src/store.ts';
import { all, modes, VirtualCluster } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  let cluster: VirtualCluster;
  let store: Store;
  beforeEach(() => {
    cluster = new VirtualCluster(mode);
    store = cluster.open();
  });

  it('deletes keys, releases locks and completes items when the storage quota is exceeded', async () => {
    const queue = store.queue('q');
    await Promise.all([store.put('a', ''), store.put('b/1', ''), queue.push(1)]);
    void queue.work(() => cluster.sleep(100));
    const locked = store.lock('l', () => cluster.sleep(100));
    await cluster.clock.advance(1);
    cluster.setFull(true);
    await cluster.within(200, locked);
    await expect(store.put('c', '')).rejects.toMatchObject({
      code: 'no-space',
      maybeApplied: false,
    });
    expect(await cluster.open().delete('a')).toBe(true);
    await store.deleteAll({ prefix: 'b/' });
    expect(await all(store.entries())).toEqual([]);
    expect(await queue.size()).toBe(0);
    const led = store.lead('x', () => 'led');
    await cluster.clock.advance(4_000);
    cluster.setFull(false);
    expect(await cluster.within(2_000, led)).toBe('led');
  });
});

it('lets a new worker drain a queue when the storage quota is exceeded', async () => {
  const cluster = new VirtualCluster('native');
  const queue = cluster.open().queue('q');
  const id = await queue.push(1);
  cluster.setFull(true);
  void queue.work(() => 'done');
  expect(await queue.result(id)).toBe('done');
});
