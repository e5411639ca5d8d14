/** `getOrSet()` of a shared cache never returns or stores a load that a write has overtaken. */
import { describe, expect, it, vi } from 'vitest';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import type { SharedCache } from '../../../src/store.ts';
import { fail, forever, numbers, rejects, rig, whenAborted } from '../support/rig.ts';
import { belowLevel, caches } from './caches.ts';

/** A loader whose calls end on request, each with its number. */
function loader() {
  const ends: (() => void)[] = [];
  const load = () =>
    new Promise<string>((resolve) => {
      const value = `load ${ends.length}`;
      ends.push(() => resolve(value));
    });
  return { ends, load };
}

type Write = (cache: SharedCache<string>) => Promise<void>;
const writes: [string, Write][] = [
  ['delete', (cache) => cache.delete('a')],
  ['set', (cache) => cache.set('a', 'set', { ttlMs: 1 })],
  ['invalidate', (cache) => cache.invalidate({ tags: ['x'] })],
  ['clear', (cache) => cache.clear()],
];

describe.each([
  ['0.10', rig],
  ['0.9', () => belowLevel('release-0.10')],
  ['0.8', belowLevel],
])('at level %s', (level, open) => {
  it('callers share one load, whose value lasts for its TTL', async () => {
    const { here, pass } = caches({}, open());
    const { ends, load } = loader();
    const call = () => here.getOrSet('a', load, { ttlMs: 100 });
    const calls = numbers(20).map(call);
    await pass(1);
    calls.push(call());
    await pass(1);
    ends[0]!();
    expect(new Set(await Promise.all(calls))).toEqual(new Set(['load 0']));
    expect([await call(), ends.length]).toEqual(['load 0', 1]);
    await pass(100);
    expect(await here.getOrSet('a', () => 'again')).toBe('again');
    expect(await here.get('a')).toBe('again');
  });

  describe.each([false, true])('in a store that is full: %s', (isFull) => {
    it.each(writes)(
      'after %s(), an earlier load is neither joined nor stored',
      async (_, write) => {
        const { here, there, cluster, pass } = caches({}, open());
        const { ends, load } = loader();
        const first = here.getOrSet('a', load, { tags: ['x'] });
        await pass(1);
        cluster.setFull(isFull);
        await write(there);
        await pass(200);
        const second = here.getOrSet('a', load, { tags: ['x'] });
        await pass(1);
        cluster.setFull(false);
        ends[0]!();
        expect(await first).toBe('load 0');
        expect([await here.get('a'), await there.get('a')]).toEqual([undefined, undefined]);
        ends[1]!();
        expect(await second).toBe('load 1');
        if (!isFull) expect(await here.get('a')).toBe('load 1');
      },
    );
  });

  it('in a full store, further calls share the next load, which follows any delete', async () => {
    const { here, there, cluster, pass } = caches({}, open());
    const { ends, load } = loader();
    await here.set('warm', '');
    cluster.setFull(true);
    const calls = [];
    for (const at of numbers(6)) {
      // Rows record a write even now, so only one keeps a call from joining.
      if (at === 4 || level === '0.10') await there.delete('a');
      calls.push(here.getOrSet('a', load));
      await pass(200);
    }
    expect(ends).toHaveLength(2);
    ends[0]!();
    await pass(1);
    for (const end of ends) end();
    expect(await Promise.all(calls)).toEqual([0, 1, 2, 2, 2, 2].map((at) => `load ${at}`));
  });

  it("processes that load at once do not cancel each other's loads", async () => {
    const { here, there, pass } = caches({}, open());
    const { ends, load } = loader();
    const calls = [];
    for (const cache of [here, there, here, there]) {
      calls.push(cache.getOrSet('a', load));
      await pass(1);
    }
    for (const end of ends) end();
    await Promise.all(calls);
    expect([ends.length, await here.get('a')]).toEqual([2, 'load 0']);
  });
});

it('stores no load whose key was deleted and whose counter was then freed', async () => {
  const { here, there } = caches({ counters: 8 });
  await here.getOrSet('a', async () => {
    await there.delete('a');
    for (const key of numbers(20)) await there.set(`${key}`, '');
    return 'old';
  });
  expect(await there.get('a')).toBeUndefined();
  await here.getOrSet('a', () => 'new');
  expect(await there.getOrSet('a', fail)).toBe('new');
});

it('in an outage, it loads after waitMs, and stores nothing', async () => {
  const { here, store, cluster, pass, within } = caches({ waitMs: 40 });
  const { ends, load } = loader();
  await here.set('warm', '');
  cluster.setConnected(store, false);
  const early = [here.getOrSet('a', load), here.getOrSet('a', load)];
  await pass(41);
  const late = here.getOrSet('a', load);
  await pass(41);
  cluster.setConnected(store, true);
  for (const end of ends) end();
  expect(await Promise.all([...early, late])).toEqual(['load 0', 'load 0', 'load 1']);
  await pass(5_000);
  expect(await within(40, here.get('a'))).toBeUndefined();
});

it('caches no error, undefined or oversized value, and their keys displace no value', async () => {
  const { here, pass } = caches({ counters: 8, bytesMax: 5_000 });
  await here.set('kept', '1');
  for (const key of numbers(10)) {
    await expect(here.getOrSet(`bad ${key}`, fail)).rejects.toThrow('bad');
    expect(await here.getOrSet(`none ${key}`, () => undefined as never)).toBeUndefined();
    await pass(1);
  }
  expect(await here.getOrSet('large', () => 'v'.repeat(6_000))).toHaveLength(6_000);
  expect(await here.getMany(['kept', 'large'])).toEqual(['1', undefined]);
  expect(await here.getOrSet('bad 0', () => 'good')).toBe('good');
});

it('gives each caller its own copy', async () => {
  const cache = rig().store.sharedCache<number[]>('c');
  const [one, other] = await Promise.all([1, 2].map(() => cache.getOrSet('a', () => [1])));
  expect([one, one === other]).toEqual([[1], false]);
});

it("a signal ends only its own call, and the last one aborts the loader's", async () => {
  const { here, pass } = caches();
  const stops = [new AbortController(), new AbortController()];
  const load = vi.fn(({ signal }: { signal: AbortSignal }) =>
    whenAborted(signal).catch(() => 'partial'),
  );
  const calls = stops.map(({ signal }) => rejects(here.getOrSet('a', load, { signal }), 'aborted'));
  await pass(1);
  for (const [at, stop] of stops.entries()) {
    stop.abort();
    await calls[at];
    expect(load.mock.calls.map(([{ signal }]) => signal.aborted)).toEqual([at === 1]);
  }
  await pass(1);
  expect(await here.get('a')).toBeUndefined();
});

it('a load that hangs is replaced, and its callers get the new value', async () => {
  const { here, pass } = caches();
  const stuck = here.getOrSet('a', forever);
  await pass(5_001);
  expect([await here.getOrSet('a', () => 'new'), await stuck]).toEqual(['new', 'new']);
});

it('stores a load whose callers have left, unless it takes its signal, however late', async () => {
  const { here, sleep, pass } = caches();
  const stop = new AbortController();
  const calls = ['never', 'late'].map((key) => {
    const load = async (context: { signal: AbortSignal }) => {
      await sleep(100);
      return key === 'late' && context.signal.aborted ? 'partial' : 'whole';
    };
    return rejects(here.getOrSet(key, load, { signal: stop.signal }), 'aborted');
  });
  await pass(1);
  stop.abort();
  await Promise.all(calls);
  await pass(200);
  expect(await here.getMany(['never', 'late'])).toEqual(['whole', undefined]);
});

it.each([false, true])(
  'a hit answers the callers that wait, with leases: %s',
  async (readLeases) => {
    const { here, there, pass, within } = caches({ readLeases });
    const load = vi.fn(({ signal }: { signal: AbortSignal }) => whenAborted(signal));
    const stuck = [[], [], ['x']].map((tags) => here.getOrSet('a', load as never, { tags }));
    await pass(1);
    await within(1_000, there.set('a', 'set'));
    for (const _ of numbers(3)) await within(10, here.get('a'));
    expect(await here.getOrSet('a', fail)).toBe('set');
    expect(await within(0, Promise.all(stuck))).toEqual(['set', 'set', 'set']);
    expect(load.mock.calls.map(([{ signal }]) => signal.aborted)).toEqual([true, true]);
  },
);

it('a hit answers no later caller, and none whose format it does not match', async () => {
  const { here, store, pass } = caches();
  const { ends, load } = loader();
  await here.set('a', 'not JSON');
  const mismatched = store.sharedCache<string>('c').getOrSet('a', load);
  await pass(1);
  expect(await here.getOrSet('a', fail)).toBe('not JSON');
  // A hit whose fetch outlasts a delete and the next call.
  const { loads } = openCache(store.core, 'c', {});
  const fetched = Promise.withResolvers<Uint8Array>();
  const slow = loads.getOrLoad<string>({
    ...{ key: 'b', tags: [], ttlMs: 1, signal: undefined, load: fail, decode: () => 'old' },
    read: async (decode) => decode(await fetched.promise),
  });
  const later = here.getOrSet('b', load);
  await pass(1);
  fetched.resolve(new TextEncoder().encode('old'));
  await slow;
  await pass(1);
  for (const end of ends) end();
  expect([await mismatched, await later]).toEqual(['load 0', 'load 1']);
});

it('in a full store, a queued load replaces those that hang, unless its callers have left', async () => {
  const { here, cluster, pass, within } = caches();
  await here.set('warm', '');
  cluster.setFull(true);
  const stuck = [];
  for (const _ of numbers(2)) {
    stuck.push(here.getOrSet('a', forever));
    await pass(10);
    await here.delete('a');
  }
  const [stop, unwanted] = [new AbortController(), vi.fn(() => '')];
  const left = rejects(here.getOrSet('a', unwanted, { signal: stop.signal }), 'aborted');
  await pass(10);
  stop.abort();
  await left;
  stuck.push(here.getOrSet('a', () => 'new'));
  expect(await within(5_000, Promise.all(stuck))).toEqual(['new', 'new', 'new']);
  expect(unwanted).not.toHaveBeenCalled();
});

it("a loader's own hit does not answer its callers", async () => {
  const { here, sleep, within } = caches();
  const call = here.getOrSet('a', async () => {
    await here.set('a', 'in');
    const inner = await here.getOrSet('a', fail);
    await sleep(10);
    return `${inner} out`;
  });
  expect(await within(100, call)).toBe('in out');
});

it('a loader may use its own key', async () => {
  const { here } = caches();
  expect(await here.getOrSet('a', async () => `${await here.getOrSet('a', () => 'in')} out`)).toBe(
    'in out',
  );
  await here.getOrSet('b', () => here.set('b', 'set').then(() => 'loaded'));
  expect(await here.get('b')).toBe('set');
});

it.each([2, 3])("%i loaders that ask for each other's keys do not deadlock", async (count) => {
  const { here, sleep, within } = caches();
  const keys = ['a', 'b', 'c'].slice(0, count);
  const calls = keys.map((key, at) =>
    here.getOrSet(key, async () => {
      await sleep(10 + at);
      return here.getOrSet(keys[(at + 1) % count]!, () => 'inner');
    }),
  );
  expect(await within(1_000, Promise.all(calls))).toEqual(keys.map(() => 'inner'));
});

it('rejects bad input, and calls after the store has closed', async () => {
  const { here, store, within } = caches();
  await rejects(here.getOrSet('a', 'value' as never), 'invalid-config', 'the loader');
  await rejects(here.getOrSet('a', fail, { ttl: 1 } as never), 'invalid-config', 'ttlMs');
  await rejects(
    here.getOrSet('a', () => 1 as never),
    'unsupported-value',
  );
  const pending = rejects(here.getOrSet('a', forever), 'closing');
  await within(5_000, store.close());
  await pending;
  await rejects(here.getOrSet('a', fail), 'closing');
});
