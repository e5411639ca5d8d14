/** A rolling deploy keeps the values of a shared cache, although it also moves the leader and its channels. */
import { expect, it } from 'vitest';
import { ClusterWorld, type Replica } from '../../cluster/rigs/cluster-world.ts';
import { numbers } from '../support/rig.ts';

const cacheOf = ({ store }: Replica) => store!.sharedCache('c', undefined, { waitMs: 20_000 });
const fast = { delayMs: [0.05, 0.3] } as const;
/** As on an overloaded machine: the first roll call for an heir gets no answer in time. */
const slow = { delayMs: [50, 400] } as const;

it.each([1, 2])('on a slow network, with seed %i', async (seed) => {
  const cluster = new ClusterWorld(seed);
  const { network } = cluster.world;
  const olds = await cluster.scaleUp(3);
  await cluster.until(() => cluster.voters.length === 3);
  const keys = numbers(30);
  await cluster.run(Promise.all(keys.map((key) => cacheOf(olds[key % 3]!).set(`${key}`, key))));
  for (const old of olds) {
    const [next] = await cluster.scaleUp(1);
    await cluster.run(cacheOf(next!).get('none'));
    network.setFaults(slow);
    await cluster.run(cluster.stop(old), 300_000);
    network.setFaults(fast);
    await cluster.pass(5_000);
  }
  const gets = keys.map((key) => cacheOf(cluster.running[0]!).get(`${key}`));
  expect(await cluster.run(Promise.all(gets))).toEqual(keys);
});
