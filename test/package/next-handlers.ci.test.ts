/** The guarantees of `quorate/next`, on Next's own caches and a store in memory. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { idOf, slotOf } from '../../src/adapters/next/revalidation.ts';
import { QuorateError } from '../../src/base/errors.ts';
import { revisionsPerRestore } from '../../src/member/backup/restore-bumps.ts';
import { rangeRequest } from '../../src/mvcc/make-request.ts';
import { keyBytes } from '../../src/store/backends/key-layout.ts';
import { failing, forever, losingReply, numbers, override } from '../store/support/rig.ts';
import { modes } from '../store/support/virtual-cluster.ts';
import { replicas } from './next-replicas.ts';
import { holdWatches, kinds, nowMs, requestOn, tagInSlotOf } from './next-rig.ts';

const max = { expire: 365 * 86_400 };

describe.each(kinds)('a %s', (kind) => {
  test.each(modes)('expires on every replica, by its tag or path only (%s)', async (mode) => {
    const { a, b } = replicas({}, mode);
    for (const tag of ['tag', '_N_T_/layout']) {
      for (const each of [a, b]) await each.load(kind);
      await b.revalidate(['other']);
      await b.revalidate([tagInSlotOf('tag')]);
      for (const each of [a, b]) expect(await each.found(kind)).toBe('fresh');
      await b.revalidate([tag]);
      for (const each of [a, b]) expect(await each.found(kind)).toBe('miss');
    }
  });

  test.each([-3_600_000, 3_600_000])('obeys a writer whose clock is %i ms off', async (offMs) => {
    const { a, added } = replicas();
    await a.load(kind);
    await added({ nowMs: () => nowMs() + offMs }).revalidate(['tag']);
    expect(await a.found(kind)).toBe('miss');
    await a.load(kind);
    expect(await a.found(kind)).toBe('fresh');
  });

  test.each([
    { durations: undefined, found: 'miss' },
    { durations: { expire: 0 }, found: 'miss' },
    { durations: max, found: 'stale' },
    { durations: {}, found: 'stale' },
  ])('whose load $durations overtook is a $found', async ({ durations, found }) => {
    const { a, b } = replicas();
    const slow = await a.read(kind);
    await b.revalidate(['tag'], durations);
    await a.refresh();
    await delay(2);
    await slow.store();
    expect(await a.found(kind)).toBe(found);
    await delay(2);
    await a.load(kind);
    expect(await a.found(kind)).toBe('fresh');
  });

  test("stays expired after 'max'", async () => {
    const { a, b } = replicas();
    await a.load(kind);
    await b.revalidate(['tag']);
    await b.revalidate(['tag'], max);
    expect(await a.found(kind)).toBe('miss');
  });

  test("expires at a profile's deadline, which 'max' does not postpone", async () => {
    let passedMs = 0;
    const { a, b } = replicas({ nowMs: () => nowMs() + passedMs });
    await a.load(kind);
    await b.revalidate(['tag'], { expire: 60 });
    await b.revalidate(['tag'], max);
    expect(await a.found(kind)).toBe('stale');
    passedMs = 61_000;
    expect(await a.found(kind)).toBe('miss');
  });

  test.each([false, true])(
    'waits for a watch that lags, with readLeases %s',
    async (readLeases) => {
      const { a, b, store, pass } = replicas({ readLeases });
      const release = holdWatches(store);
      await a.load(kind);
      await pass(200);
      await b.revalidate(['tag']);
      const found = a.found(kind);
      await pass(100);
      release();
      expect(await found).toBe('miss');
    },
  );
});

describe.each(['page', 'fetch'] as const)('a %s on disk', (kind) => {
  test('is served by the next process, until its tag has been revalidated', async () => {
    const { a, b, added } = replicas();
    await a.load(kind);
    expect(await added({ disk: a.disk }).found(kind)).toBe('fresh');
    await b.revalidate(['tag'], max);
    expect(await added({ disk: a.disk }).found(kind)).toBe('stale');
    await b.revalidate([tagInSlotOf('tag')], max);
    expect(await added({ disk: a.disk }).found(kind)).toBe('miss');
  });

  test('expires although the clock of its writer was ahead', async () => {
    const { b, added } = replicas();
    const ahead = vi.spyOn(performance, 'now').mockReturnValue(performance.now() + 3_600_000);
    const earlier = added();
    await earlier.load(kind).finally(() => ahead.mockRestore());
    await b.revalidate(['tag']);
    expect(await added({ disk: earlier.disk }).found(kind, 'key', ['tag', 'new'])).toBe('miss');
  });
});

test.each(['tag', '_N_T_/layout'])(
  'what may have joined a call that %s overtook is not kept',
  async (tag) => {
    const { a, b } = replicas();
    const inner = await a.read('function', 'inner');
    await b.revalidate([tag]);
    const outer = await a.read('function', 'outer');
    await inner.store();
    const page = await a.read('page');
    await outer.store();
    await page.store();
    expect([await a.found('function', 'outer'), await a.found('page')]).toEqual(['miss', 'miss']);
  },
);

describe("a request's 'use cache' call", () => {
  test.each([
    ['end', ''],
    ['fail', '[["lang","en"]]'],
  ] as const)(
    'waits for an overtaken one to %s, although the watch lags',
    async (ending, suffix) => {
      const { a, b, store } = replicas();
      const release = holdWatches(store);
      await a.refresh();
      const leader = requestOn(a).lead(suffix);
      await leader.read;
      await requestOn(a).completed.get('key');
      await b.revalidate(['tag']);
      const later = requestOn(a).completed.get('key');
      release();
      expect(await Promise.race([later, delay(20, 'waits')])).toBe('waits');
      leader[ending]();
      await later;
      expect(requestOn(a).completed.get('key')).toBeUndefined();
    },
  );

  test("catches up its own handler in a request that another handler's calls belong to", async () => {
    const { a, b, store, added } = replicas();
    const [other, release] = [added(), holdWatches(store)];
    await Promise.all([a.load('function'), other.refresh()]);
    const work = { completedCacheInvocations: requestOn(other).completed };
    await b.revalidate(['tag']);
    const found = a.next.workAsyncStorage.run(work, () => a.found('function'));
    await delay(20).then(() => release());
    expect(await found).toBe('miss');
  });

  test('is not kept for the rest of the request, unless it is private', async () => {
    const { a } = replicas();
    await a.refresh();
    const { completed, lead } = requestOn(a);
    const { call, read, end } = lead();
    end();
    await read;
    await delay(1);
    for (const key of ['key', 'private']) completed.set(key, call);
    expect([completed.get('key'), completed.get('private')]).toEqual([undefined, call]);
  });
});

test('calls that always overlap are cached again after a revalidation', async () => {
  const { a, b } = replicas();
  let running = await a.read('function', 'call 0');
  await b.revalidate(['tag']);
  for (let call = 1; call < 8; call++) {
    const started = await a.read('function', `call ${call}`);
    await running.store();
    running = started;
  }
  expect(await a.found('function', 'call 6')).toBe('fresh');
});

test('one revalidation is one write, and a request checks once', async () => {
  const { a, sent } = replicas();
  await a.revalidate(['other']);
  const [writes, request] = [sent('write'), a.request()];
  await a.revalidate(['tag', 'x'.repeat(5_000)]);
  expect(sent('write')).toBe(writes + 1);
  const reads = sent('get');
  for (const key of ['a', 'b', 'c']) await a.read('fetch', key, ['tag'], request);
  expect(sent('get')).toBe(reads + 1);
});

test("the store is not called in a request's async context", async () => {
  const request = new AsyncLocalStorage<string>();
  const seen = new Set<string | undefined>();
  const { a, inject } = replicas();
  for (const name of ['get', 'write'])
    inject(
      name,
      (send) => {
        seen.add(request.getStore());
        return send();
      },
      100,
    );
  await request.run('prerender', async () => {
    await a.load('fetch');
    await a.revalidate(['tag']);
  });
  expect([...seen]).toEqual([undefined]);
});

describe.each([false, true])('without a quorum, with readLeases %s', (readLeases) => {
  test('a request waits at most 250 ms in all, and gets the last known state', async () => {
    const { a, b, store, cluster, within, pass, logged } = replicas({ readLeases });
    for (const key of ['kept', 'expired', 'own']) await a.load('function', key, [key]);
    await b.revalidate(['expired']);
    await a.refresh();
    cluster.setConnected(store, false);
    await pass(200);
    async function action() {
      await a.revalidate(['own']);
      const found = [];
      for (const key of ['kept', 'expired', 'own']) found.push(await a.found('function', key));
      return found;
    }
    expect(await within(249, action())).toEqual(['fresh', 'miss', 'miss']);
    await b.load('function', 'own', ['own']);
    await b.revalidate(['kept']);
    await pass(60_000);
    expect(logged()).not.toEqual([]);

    cluster.setConnected(store, true);
    await pass(5_000);
    expect(await a.found('function', 'kept')).toBe('miss');
    expect(await b.found('function', 'own')).toBe('miss');
  });

  test('checks resume afterwards', async () => {
    const { a, b, store, cluster, within, pass } = replicas({ readLeases });
    const release = holdWatches(store);
    await a.load('function');
    cluster.setConnected(store, false);
    await pass(200);
    await within(249, a.refresh());
    cluster.setConnected(store, true);
    await pass(5_000);
    await b.revalidate(['tag']);
    const found = a.found('function');
    await pass(100);
    release();
    expect(await found).toBe('miss');
  });
});

test('a blocked event loop is not taken for an outage', async () => {
  const timers: (() => void)[] = [];
  const clock = {
    after(_: number, fire: () => void) {
      timers.push(fire);
      return () => {};
    },
  };
  const { a, b, store } = replicas({ clock });
  const release = holdWatches(store);
  await a.load('function');
  await b.revalidate(['tag']);
  const found = a.found('function');
  // After a long block, all timers that were set before it are due.
  for (const fire of timers.splice(0)) fire();
  await delay(1);
  release();
  expect(await found).toBe('miss');
});

describe('a revalidation', () => {
  test.each([
    [6, 'miss'],
    [20, 'fresh'],
  ])(
    'behind %i others that arrive slowly leaves a request with %s within a second',
    async (others, found) => {
      const { a, b, store, pass } = replicas();
      const release = holdWatches(store);
      await a.load('function');
      await pass(1_000);
      release(Infinity);
      await pass(1_000);
      for (let at = 0; at < others; at++) await b.revalidate([`other-${at}`]);
      await b.revalidate(['tag']);
      let result: string | undefined;
      void a.found('function').then((each) => (result = each));
      for (let at = 0; at < 11; at++) {
        await pass(100);
        release(1);
      }
      expect(result).toBe(found);
    },
  );

  test.each([
    ['is rejected', failing('access-denied')],
    ['loses its reply', losingReply],
  ])('that %s is sent again', async (_, fault) => {
    const { a, b, inject, within } = replicas();
    await b.load('function');
    inject('write', fault, 3);
    await within(2_000, a.revalidate(['tag']));
    expect(await b.found('function')).toBe('miss');
  });

  test('is awaited while the cluster responds, but not for ever', async () => {
    const { a, b, inject, within, sleep } = replicas();
    await b.load('function');
    inject('write', (send) => sleep(600).then(send));
    const seen = a.revalidate(['tag']).then(() => b.found('function'));
    expect(await within(700, seen)).toBe('miss');
    inject('write', forever, 100);
    await within(2_500, a.revalidate(['tag']));
  });

  test('before the store has opened is kept, also if opening fails', async () => {
    const { b, added, cluster, pass, within, logged } = replicas();
    await b.load('function');
    const open = vi.fn(async () => cluster.open()).mockRejectedValueOnce(new Error('no bucket'));
    await within(249, added({ open }).revalidate(['tag']));
    expect(logged()).toMatchObject([{ err: { message: 'no bucket' } }]);
    await pass(5_000);
    expect(await b.found('function')).toBe('miss');
  });

  test('reaches the others from a full store', async () => {
    const { a, b, cluster, within } = replicas();
    await b.load('function');
    cluster.setFull(true);
    await within(1_000, a.revalidate(['tag']));
    expect(await b.found('function')).toBe('miss');
  });

  test('is sent before the store closes, or logged as lost', async () => {
    const { a, b, store, inject, sleep, within, pass, cluster } = replicas();
    await b.load('function');
    await a.refresh();
    inject('write', (send) => sleep(1_000).then(failing('access-denied')).then(send));
    void a.revalidate(['tag']);
    await pass(1);
    await within(10_000, store.close());
    expect(await b.found('function')).toBe('miss');
    await within(249, a.revalidate(['late']));
    await pass(1_000);
    expect(cluster.lines.at(-1)!.text).toContain('closed before a revalidation');
  });

  test('of many tags does not take a round trip for each part', async () => {
    const { a, b, inject, sleep, within } = replicas();
    await b.load('function', 'key', ['tag 899']);
    inject('write', (send) => sleep(100).then(send), 100);
    await within(500, a.revalidate(numbers(900).map((each) => `tag ${each}`)));
    expect(await b.found('function', 'key', ['tag 899'])).toBe('miss');
  });

  test.each(modes)('of many tags reaches them all (%s)', async (mode) => {
    const { a, b, within } = replicas({}, mode);
    const tags = [...numbers(1_200).map((each) => `tag ${each}`), tagInSlotOf('tag 0')];
    const some = [tags[0]!, ...tags.slice(-2)];
    for (const tag of some) await b.load('page', tag, [tag]);
    await within(1_000, a.revalidate(tags));
    for (const tag of some) expect(await b.found('page', tag, [tag])).toBe('miss');
  });
});

test('a new replica lists every page of the tags, and tags of one slot share a key', async () => {
  const { a, b, added, other, within } = replicas();
  const tags = numbers(1_500).map((each) => `tag ${each}`);
  const last = tags.toSorted((x, y) => (`${slotOf(idOf(x))}` < `${slotOf(idOf(y))}` ? 1 : -1))[0]!;
  await a.load('page', 'key', [last]);
  await within(1_000, b.revalidate([...tags, tagInSlotOf('tag 0')]));
  expect(await added({ disk: a.disk }).found('page')).toBe('miss');
  const range = { end: keyBytes('quorate/next0'), countOnly: true };
  const { count } = await other.core.client.range(rangeRequest(keyBytes('quorate/next/'), range));
  expect(count).toBe(2 + new Set(tags.map((tag) => slotOf(idOf(tag)))).size);
});

test("Next's own table of tags is bounded", async () => {
  const { a } = replicas();
  for (const tag of numbers(10_000)) a.next.tagsManifest.set(`tag ${tag}`, {});
  await a.revalidate(['tag']);
  expect(a.next.tagsManifest.size).toBe(0);
});

describe('a revalidation that the store has lost', () => {
  test('is made up for after a recovery, which raises the revision', async () => {
    const { a, store } = replicas();
    await a.load('page');
    const { executor } = store.core;
    const run = executor.run.bind(executor);
    vi.spyOn(executor, 'run').mockImplementation(async (...args) => {
      const reply = await run(...args);
      return { ...reply, revision: reply.revision + revisionsPerRestore };
    });
    expect(await a.found('page')).toBe('miss');
    await a.load('page');
    expect(await a.found('page')).toBe('fresh');
  });

  test.each([
    [0, 'fresh'],
    [revisionsPerRestore, 'miss'],
  ])(
    'makes a new replica that lists %i revisions later find an old entry %s',
    async (raise, found) => {
      const { a, added, cluster, within } = replicas();
      await a.load('page');
      const store = cluster.open();
      const range = async () => ({
        type: 'range' as const,
        revision: 1 + raise,
        kvs: [],
        more: false,
        count: 0,
      });
      override(store.core.client.backend, { range });
      vi.spyOn(store.core.executor, 'run').mockImplementation(forever);
      const started = added({ disk: a.disk, open: () => store });
      await within(249, started.refresh());
      expect(await started.found('page')).toBe(found);
    },
  );

  test('is made up for when the revision has fallen', async () => {
    const { a, b, store } = replicas();
    await b.revalidate(['other']);
    await a.load('function');
    const reply = { value: null, revision: 0, blobs: [], nowMs: 0 };
    vi.spyOn(store.core.executor, 'run').mockResolvedValueOnce(reply);
    expect(await a.found('function')).toBe('miss');
  });

  test('is made up for when the watch has lost its history', async () => {
    const { a, store, pass } = replicas();
    const watch = vi.spyOn(store.core.client.backend, 'watch');
    await a.load('function');
    await pass(1);
    watch.mock.lastCall![1].ended(new QuorateError('compacted', 'the cluster was recreated'));
    await pass(1_000);
    expect(await a.found('function')).toBe('miss');
    await a.load('function');
    expect(await a.found('function')).toBe('fresh');
  });
});

test.each([
  [true, 0],
  [false, 1],
])('with readLeases %s, a request makes %i calls', async (readLeases, calls) => {
  const { a, b, store, pass, requests } = replicas({ readLeases });
  // A store in memory grants no lease by itself.
  override(store.core.client.backend, { leaseReads: async () => 180 });
  await b.revalidate(['other']);
  await a.load('function');
  for (let request = 0; request < 3; request++) {
    await pass(10);
    await a.refresh();
  }
  const before = requests.length;
  expect(await a.found('function')).toBe('fresh');
  expect(requests.slice(before)).toHaveLength(calls);
});

test('readLeases changes nothing on plain etcd', async () => {
  const { a, b, pass, logged } = replicas({ readLeases: true }, 'optimistic');
  await a.load('function');
  await pass(60_000);
  await b.revalidate(['tag']);
  expect(await a.found('function')).toBe('miss');
  expect(logged().length).toBeLessThan(2);
});
