/** The timeouts and argument bounds that the cache, session and rate-limit adapters share. */
import { expect, it } from 'vitest';
import { SessionMap } from '../../../src/adapters/express-session/session-map.ts';
import { HitCounts } from '../../../src/adapters/hit-counts.ts';
import { NodeCrypto } from '../../../src/platform/crypto/node-crypto.ts';
import { countHits } from '../../../src/primitives/hit-count.ts';
import { forever, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it.each<[string, string, (map: SessionMap<string>) => Promise<unknown>]>([
  ['put', 'put', (map) => map.put('k', '', 1_000)],
  ['touch', 'write', (map) => map.touch('k', 1_000, String)],
  ['clear', 'range', (map) => map.clear()],
  ['entries', 'range', (map) => all(map.entries())],
  ['unowned', 'range', (map) => all(map.unowned(''))],
])("SessionMap.%s() ends at the adapter's timeout if its %s hangs", async (_, request, call) => {
  const t = rig();
  const map = new SessionMap<string>(t.store, 'm/', { timeoutMs: 5 });
  await map.put('k', '');
  t.inject(request, forever);
  await rejects(t.within(5, call(map)), 'timeout');
});

it("a hit ends at the adapter's timeout, which must be at least 1 ms", async () => {
  const t = rig();
  const counts = (timeoutMs: number) => new HitCounts(t.store, '', { timeoutMs }, new NodeCrypto());
  await rejects(() => counts(0), 'invalid-config', 'timeoutMs');
  t.inject(countHits.name, forever);
  await rejects(t.within(1, counts(1).run('add', 'k')), 'timeout');
});

it.each([
  [Number.POSITIVE_INFINITY, 1],
  [1, -1],
  [1, Number.NaN],
])('rejects %d hits in a window of %d ms', async (hits, windowMs) => {
  const counts = new HitCounts(rig().store, '', {}, new NodeCrypto());
  const added = counts.run('add', 'k', { hits, windowMs });
  await rejects(added, 'out-of-range', `not ${hits} and ${windowMs}`);
});

it.each([
  { points: Number.POSITIVE_INFINITY, blockMs: 9_000 },
  { points: 1, blockMs: 0 },
])('a penalty of $blockMs ms above $points hits leaves the window as it is', async (limit) => {
  const penalty = { ...limit, on: 'each' } as const;
  const counts = new HitCounts(rig().store, '', {}, new NodeCrypto());
  expect(await counts.run('add', 'k', { hits: 2, windowMs: 500, penalty })).toEqual([2, 500]);
});
