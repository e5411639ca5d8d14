/** A new cluster in which one member is slow to start. */
import { expect, it } from 'vitest';
import { MembershipWorld, peersOf } from '../support/simulation/membership-world.ts';

it('a new store supports workflows even if one member stalls for seconds right after the bootstrap', async () => {
  const w = new MembershipWorld();
  const peers = peersOf('abc');
  const [first] = peers.map(({ name }) => w.start(name, { peers }));
  const slow = w.world.node('c');
  await w.world.settleUntil(() => slow.volume.files().some((path) => path.startsWith('log/')), {
    limitMs: 60_000,
  });
  slow.pause();
  w.world.after(3_500, 'resume', () => slow.resume());
  const { store } = await w.run(first!);
  await w.run(store.counter('n').add());
  await w.pass(6_000);
  expect(await w.run(store.workflow('w').push(1))).toEqual(expect.any(String));
});
