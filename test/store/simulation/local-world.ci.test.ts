/** The local calls keep their promises under simulated faults, and each checker catches a planted bug. */
import { afterEach, expect, it, vi } from 'vitest';
import { LocalSessions } from '../../../src/adapters/express-session/local-sessions.ts';
import { SessionMap } from '../../../src/adapters/express-session/session-map.ts';
import { Subscriber } from '../../../src/store/channels/subscriber.ts';
import { CachedValues } from '../../../src/store/local/cached-values.ts';
import { Feed } from '../../../src/store/local/feed.ts';
import { LimitWindow, type Policy } from '../../../src/store/local/limit-window.ts';
import { localStateOf } from '../../../src/store/local/local-state.ts';
import { bytes, text } from '../../../src/store/values/formats.ts';
import { ClusterWorld } from '../../cluster/rigs/cluster-world.ts';
import { sized } from '../../soak/sized.ts';
import { faultKinds, LocalWorld } from '../support/simulation/local-world.ts';

afterEach(() => void vi.restoreAllMocks());

const seeds = Array.from({ length: sized({ short: 3, full: 60 }) }, (_, at) => at + 1);

it.each(seeds)('seed %i breaks no promise', async (seed) => {
  const faults = [0, 3].map((step) => faultKinds[(seed + step) % faultKinds.length]!);
  // With six replicas, one is a client.
  expect(await new LocalWorld(seed).run(faults, seed % 4 === 3 ? 6 : 3)).toEqual({});
});

function changePolicy(change: Partial<Policy>): void {
  const { take } = LimitWindow.prototype;
  vi.spyOn(LimitWindow.prototype, 'take').mockImplementation(function (
    this: LimitWindow,
    key,
    cost,
    policy,
  ) {
    return take.call(this, key, cost, { ...policy, ...change });
  });
}

const bugs = {
  'limiter bound': () => changePolicy({ slack: 30 }),
  'no early denial': () => changePolicy({ points: 25 }),
  waitMs: () => changePolicy({ waitMs: 1_000 }),
  'cache staleMs': () =>
    vi.spyOn(Feed.prototype, 'isFresh').mockImplementation(function (this: Feed) {
      return this.provenAt !== undefined;
    }),
  'session staleMs': (): unknown => bugs['cache staleMs'](),
  'cache never waits': () => {
    const { load } = CachedValues.prototype;
    vi.spyOn(CachedValues.prototype, 'load').mockImplementation(async function (
      this: CachedValues,
      ...args
    ) {
      await this.invalidate({ keys: [], tags: [] }, {});
      return load.apply(this, args);
    });
  },
  'own changes': () => {
    const { get } = LocalSessions.prototype;
    vi.spyOn(LocalSessions.prototype, 'get').mockImplementation(function (this: LocalSessions, id) {
      this.entering &&= { stamp: 'any', stamper: () => 'any' };
      return get.call(this, id);
    });
  },
  'no revival': () => {
    const { write } = SessionMap.prototype;
    vi.spyOn(SessionMap.prototype, 'write').mockImplementation(function (
      this: SessionMap<unknown>,
      key,
      value,
      ttlMs,
    ) {
      return write.call(this, key, value, ttlMs);
    });
  },
  'once and in order': () => {
    const { push } = Subscriber.prototype;
    vi.spyOn(Subscriber.prototype, 'push').mockImplementation(function (this: Subscriber, entry) {
      return push.call(this, entry) + (entry.id === 20 ? push.call(this, entry) : 0);
    });
  },
  'gaps are reported': () => vi.spyOn(Subscriber.prototype, 'pushGap').mockReturnValue(),
  'subscriptions resume': () =>
    vi.spyOn(Subscriber.prototype, 'interrupt').mockImplementation(function (this: Subscriber) {
      this.stop(undefined);
    }),
};

// The bugs of one run are in different parts. The first seed is one that finds the rarest of them.
it.each<[(keyof typeof bugs)[], number]>([
  [['limiter bound', 'cache staleMs', 'session staleMs', 'gaps are reported'], 9],
  [['no early denial', 'own changes', 'once and in order'], 6],
  [['waitMs', 'cache never waits', 'no revival', 'subscriptions resume'], 1],
])('catches planted bugs in %j', async (promises, first) => {
  for (const promise of promises) bugs[promise]();
  const missed = new Set<string>(promises);
  for (let seed = first; seed < first + 10 && missed.size > 0; seed++)
    for (const found of Object.keys(await new LocalWorld(seed).run(['partition'])))
      missed.delete(found);
  expect([...missed]).toEqual([]);
});

it('a flood of messages causes no election, and reaches no log or bucket', async () => {
  const cluster = new ClusterWorld();
  const replicas = await cluster.scaleUp(3);
  await cluster.pass(10_000);
  const { kv } = replicas[0]!.backend!.served!;
  const position = async () => {
    const { raftIndex, raftTerm } = await cluster.run(kv.status());
    return { raftIndex, raftTerm };
  };
  const before = await position();
  const body = Buffer.alloc(500_000, 'flood ');
  let gaps = 0;
  const channels = replicas.map(({ store }) => store!.channel('c', bytes));
  await cluster.run(channels[1]!.subscribe({ onGap: () => gaps++ }).ready);
  await cluster.run(
    Promise.all(channels.flatMap((each) => Array.from({ length: 40 }, () => each.publish(body)))),
  );
  await cluster.pass(3_000);
  expect([await position(), gaps > 0]).toEqual([before, true]);
  for (const object of cluster.bucket.memory.objects.values())
    expect(Buffer.from(object.bytes).includes('flood')).toBe(false);
});

it('sessions are read locally with a short staleMs, and through a bucket outage that stops the store', async () => {
  const cluster = new ClusterWorld();
  const store = (await cluster.scaleUp(3, { cluster: { recover: 'auto' } }))[1]!.store!;
  await cluster.pass(10_000);
  const settings = { prefix: 's/', ttlMs: 900_000, call: { timeoutMs: 300 }, bytesMax: 2 ** 20 };
  const short = new LocalSessions(store, { ...settings, staleMs: 500 });
  const long = new LocalSessions(store, { ...settings, staleMs: 60_000 });
  const cache = store.cache('c', text, { ttlMs: 900_000, staleMs: 60_000 });
  const limiter = store.limiter('api', { points: 100, perMs: 60_000 });
  const page = async (sessions: LocalSessions, loaded = 'new'): Promise<unknown> => {
    const visit = { stamp: 'same', stamper: () => 'same' };
    sessions.entering = visit;
    const session = (await sessions.get('id'))!;
    sessions.stampFor(visit, session);
    await sessions.touch('id', session);
    return (await limiter.take('k')).allowed && cache.getOrSet('k', () => loaded);
  };
  const shown = (sessions: LocalSessions) => cluster.run(page(sessions).catch(({ code }) => code));
  await cluster.run(long.set('id', {}));
  for (let round = 0; round < 20; round++) {
    await cluster.run(store.put('other', ''));
    await cluster.pass(100);
    await cluster.run(page(short, 'old'));
  }
  // The first request shows that sessions are not saved all the time.
  expect(localStateOf(store.core).copies[0]).toMatchObject({ hits: 19, misses: 1 });

  cluster.bucket.cutOff.add('*');
  for (let round = 0; round < 11; round++) {
    await cluster.pass(5_000);
    expect(await shown(long)).toBe('old');
  }
  expect(await shown(short)).toBe('timeout');
  await cluster.pass(60_000);
  expect(await shown(long)).toBe('timeout');
  cluster.bucket.cutOff.clear();
  await cluster.until(() => localStateOf(store.core).copies.every(({ feed }) => feed.isFresh()));
  expect(await shown(long)).toBe('old');
});
