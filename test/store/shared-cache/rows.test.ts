/** From level 0.10 on, a cache's calls travel together, and its counters are rows. */
import { expect, it, vi } from 'vitest';
import { allFeatures } from '../../../src/base/features.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { wideTextHash } from '../../../src/base/text-hash.ts';
import { endOfTurn } from '../../../src/ports/sleep.ts';
import { getCacheKey, lingerMs, setCacheKey } from '../../../src/primitives/cache-keys.ts';
import { addressOf, CacheRows } from '../../../src/primitives/cache-rows.ts';
import { type CacheRow, readCache, writeCache } from '../../../src/primitives/cache-rules.ts';
import { getCounter } from '../../../src/primitives/counter.ts';
import { recheckMs } from '../../../src/store/runtime/cluster-mode.ts';
import { addressOfKey, Layout } from '../../../src/store/shared-cache/layout.ts';
import { featuresBefore } from '../../compat/features.ts';
import { forever, losingReply, numbers, rejects } from '../support/rig.ts';
import { belowLevel, caches } from './caches.ts';

const cache = 'quorate/counter/c%!';
const nameOf = (key: string) => [new Layout('c').ofKey(key, 2 ** 18), wideTextHash(key)] as const;

async function warm(...args: Parameters<typeof caches>) {
  const t = caches(...args);
  await Promise.all([t.here.set('a', 'old'), t.there.get('none')]);
  await t.pass(20);
  const names = ['cache-write', 'cache-read', 'get', 'counter-get'];
  const before = names.map((name) => t.sent(name));
  const { executor } = t.store.core;
  return { ...t, executor, calls: () => names.map((name, at) => t.sent(name) - before[at]!) };
}

it('the address is a format', () => {
  expect(addressOfKey('user:1', 2 ** 18)).toMatchInlineSnapshot(`44109034974148`);
});

it("a turn's writes are one command, and no read follows", async () => {
  const { here, there, calls } = await warm();
  const sets = numbers(50).map((at) => here.set(`${at}`, `${at}`, { tags: [`${at % 3}`] }));
  await Promise.all([...sets, here.delete('a', { timeoutMs: 99 })]);
  expect(calls()).toEqual([1, 0, 0, 0]);
  expect(await there.getMany(['a', '48', '49'])).toEqual([undefined, '48', '49']);
});

it("a turn's misses of getOrSet() take one read and one write", async () => {
  const { here, there, calls } = await warm();
  await Promise.all(
    numbers(50).map((at) => here.getOrSet(`${at}`, () => `${at}`, { tags: ['x'] })),
  );
  expect(calls()).toEqual([1, 1, 0, 0]);
  expect(await there.get('49')).toBe('49');
});

it('calls that share a command keep their own timeouts and signals', async () => {
  const { here, there, inject, sleep, within, calls } = await warm();
  const stop = new AbortController();
  const { signal } = stop;
  inject('cache-write', (send) => sleep(100).then(send));
  const sets = [
    here.set('a', 'new', { timeoutMs: 50 }),
    here.set('b', 'b'),
    here.set('c', 'c', { signal }),
  ];
  stop.abort();
  sets.push(here.set('d', 'd', { signal }), here.set('e', 'e'));
  const outcomes = sets.map((call) =>
    call.catch(({ code, maybeApplied }) => `${code} ${maybeApplied}`),
  );
  const expected = ['timeout true', undefined, 'aborted true', 'aborted false', undefined];
  expect([await within(200, Promise.all(outcomes)), calls()[0]]).toEqual([expected, 1]);
  expect((await there.getMany([...'abcde'])).join()).toBe(',b,,,e');
});

it('a call that joins a waiting group later has its whole timeout', async () => {
  const { here, inject, sleep, pass, within } = await warm();
  inject('counter-set', (send) => sleep(120).then(send));
  const invalidated = here.invalidate({ tags: ['x'] });
  const early = rejects(here.set('a', '1', { timeoutMs: 100 }), 'timeout');
  await pass(50);
  await within(100, Promise.all([here.set('b', '2', { timeoutMs: 100 }), early, invalidated]));
});

it('a repeated write gets the versions of its first attempt', async () => {
  const { here, there, inject, within } = await warm();
  inject('cache-write', (send) =>
    losingReply(() => send().then(() => there.invalidate({ tags: ['x'] }))),
  );
  await within(
    1_000,
    here.setMany([
      { key: 'a', value: '1', tags: ['x'] },
      { key: 'b', value: '2' },
    ]),
  );
  expect(await there.getMany(['a', 'b'])).toEqual([undefined, '2']);
});

it('values with many tags take several commands, and one with too many is only loaded', async () => {
  const { here, there } = await warm();
  const tagsOf = (count: number) => numbers(count).map(String);
  await Promise.all(numbers(4).map((at) => here.set(`${at}`, 'v', { tags: tagsOf(2_000 + at) })));
  expect(await there.getMany(['0', '3'])).toEqual(['v', 'v']);
  const options = { tags: tagsOf(5_000) };
  const found = ['0', 'b'].map((key) => here.getOrSet(key, () => 'loaded', options));
  expect([...(await Promise.all(found)), await here.get('b')]).toEqual(['v', 'loaded', undefined]);
});

it('in a cache at its limit, writes of other keys do not cancel a load', async () => {
  const { here, there, pass } = await warm({ counters: 8 });
  await there.setMany(numbers(8).map((at) => ({ key: `${at}`, value: '' })));
  const end = Promise.withResolvers<string>();
  const load = vi.fn(() => end.promise);
  const calls = [];
  for (const at of numbers(20)) {
    calls.push(here.getOrSet('slow', load));
    await pass(2);
    await Promise.all([there.delete(`other ${at}`), there.set(`brief ${at}`, '', { ttlMs: 1 })]);
  }
  end.resolve('loaded');
  await Promise.all(calls);
  expect([load.mock.calls.length, await there.get('slow')]).toEqual([1, 'loaded']);
});

it('freeing a row that expired long ago does not cancel a later load', async () => {
  const { here, there, pass } = await warm();
  await here.set('brief', '', { ttlMs: 1 });
  await pass(lingerMs + 1_000);
  await here.getOrSet('slow', async () => {
    await there.setMany(numbers(20).map((at) => ({ key: `${at}`, value: '' })));
    return 'loaded';
  });
  expect(await there.get('slow')).toBe('loaded');
});

it('a burst of misses goes on in turns of 100', async () => {
  const { here, cluster } = await warm();
  let steps = 0;
  let hasEnded = false;
  const calls = numbers(1_000).map((at) =>
    here.getOrSet(`${at}`, () => `${steps++}`).then(() => steps++),
  );
  const ended = Promise.all(calls).finally(() => (hasEnded = true));
  const perTurn: number[] = [];
  for (; !hasEnded; steps = 0) {
    await endOfTurn(cluster.clock);
    perTurn.push(steps);
  }
  await ended;
  expect(Math.max(...perTurn)).toBe(100);
});

it('a process that only reads notices that a restore has taken the level back', async () => {
  const { here, cluster, pass, open } = caches();
  await here.get('a');
  cluster.memory.features = featuresBefore('release-0.10');
  await open(cluster.open()).set('a', 'new');
  await pass(recheckMs);
  await here.get('a');
  await pass(10);
  expect(await here.get('a')).toBe('new');
});

it('a full store shares a load until a write, and stores again once it has space', async () => {
  const { here, there, cluster, pass } = await warm();
  cluster.setFull(true);
  await there.delete('b');
  const load = vi.fn(forever);
  for (const _ of numbers(4)) {
    here.getOrSet('b', load).catch(() => {});
    await pass(1);
  }
  cluster.setFull(false);
  await here.getOrSet('c', () => 'loaded');
  expect([load.mock.calls.length, await there.get('c')]).toEqual([1, 'loaded']);
});

it('a client of 0.9 misses, shares its loads, and removes values with its writes only', async () => {
  const { here, there, executor } = await warm();
  await here.setMany([...'bc'].map((key) => ({ key, value: key })));
  const read = async (key: string) => (await executor.run(getCacheKey, nameOf(key))).value[0];
  const ticket = await read('a');
  expect([ticket < 0, await read('a')]).toEqual([true, ticket]);
  await executor.run(setCacheKey, [...nameOf('c'), 7, 0, 2 ** 18, await read('c'), []]);
  const loaded = here.getOrSet('d', async () => {
    await executor.run(setCacheKey, [...nameOf('a'), 7, 0, 2 ** 18, null, ['b', 'd'].map(nameOf)]);
    return 'overtaken';
  });
  await loaded;
  expect(await there.getMany([...'abcd'])).toEqual([undefined, undefined, 'c', undefined]);
  expect(await read('a')).toBeLessThan(ticket);
});

it.each(['release-0.9', 'release-0.10'] as const)(
  'no value or load from before %s outlives a write at the level, and its counters are freed',
  async (release) => {
    const { here, there, cluster, pass, executor, counters, open } = await warm(
      {},
      belowLevel(release),
    );
    await here.set('b', 'old');
    const end = Promise.withResolvers<string>();
    const loading = here.getOrSet('c', () => end.promise);
    await pass(1);
    cluster.memory.features = allFeatures;
    // The others have not noticed the level yet.
    const later = open(cluster.open());
    await later.setMany([...'ac'].map((key) => ({ key, value: 'new' })));
    end.resolve('overtaken');
    await loading;
    expect(await here.getMany([...'abc'])).toEqual([undefined, undefined, undefined]);
    expect((await executor.run(getCounter, nameOf('b')[0])).value).toBe(0);
    await there.delete('a');
    await pass(3_000);
    await here.get('a');
    await pass(10);
    expect([await here.getMany([...'abc']), counters()]).toEqual([
      [undefined, undefined, 'new'],
      [''],
    ]);
  },
);

it('rows agree with a model, also when they are read back from the disk', async () => {
  const { executor, cluster, pass, here } = await warm({ counters: 40 });
  const { records } = cluster.memory.machine.store;
  const random = new SeededRandom(1);
  const addresses = numbers(90).map((at) => addressOf(random.below(2 ** (4 + (at % 21))), `${at}`));
  /** The oldest first. */
  const model = new Map<number, { writeId: number; expiresMs: number }>();
  const tickets = new Map<number, number>();
  await here.clear();
  for (let writeId = 1; writeId < 600; writeId++) {
    const address = addresses[random.below(addresses.length)]!;
    const nowMs = cluster.clock.wallMs();
    // No two rows expire at once.
    const ttlMs = random.below(2) * (1_000 * random.below(60) + writeId);
    const row: CacheRow = [address, random.below(5) && writeId, ttlMs, 0, null];
    tickets.set(address, CacheRows.toRead(records, cache)!.totals.lastOrder);
    await executor.run(writeCache, [cache, [], [row], 40]);
    model.delete(address);
    if (row[1] > 0) model.set(address, { writeId, expiresMs: ttlMs ? nowMs + ttlMs : Infinity });
    const expired = [...model].filter(([, { expiresMs }]) => expiresMs <= nowMs);
    const [first] = expired.sort((one, other) => one[1].expiresMs - other[1].expiresMs);
    if (model.size > 40) model.delete((first ?? [...model][0]!)[0]);
    await pass(1_000);
    if (writeId % 7 > 0) continue;
    records.save();
    records.reset();
    const { rows } = (await executor.run(readCache, [cache, [], addresses])).value;
    expect(rows.map(([id]) => id)).toEqual(addresses.map((each) => model.get(each)?.writeId ?? 0));
    expect(addresses.filter((each, at) => rows[at]![2] <= (tickets.get(each) ?? 0))).toEqual([]);
  }
});

it('pages are bounded, and a write that they have lost still rejects an earlier load', async () => {
  const { executor, records, counters } = await warm();
  const { lastOrder, versions } = (await executor.run(readCache, [cache, [[[], null]], []])).value;
  const write = async (rows: CacheRow[]) =>
    (await executor.run(writeCache, [cache, [[[], versions[0]!]], rows, 2 ** 18])).value.rejected;
  await write(numbers(300).map((at) => [256 * at, 0, 0, 0, null]));
  expect(
    await write([
      [0, 5, 0, 0, lastOrder],
      [1, 5, 0, 0, 2 ** 53 - 1],
    ]),
  ).toEqual([0, 1]);
  await write(numbers(300).map((at) => [at, 5, 0, 0, null]));
  expect(counters()).toHaveLength(1 + 256);
  expect(records().length).toBeLessThan(60);
});
