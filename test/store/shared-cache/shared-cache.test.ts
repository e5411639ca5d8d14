/** The calls of a shared cache, its limits, and what it does when the store or a peer fails. */
import { describe, expect, it, vi } from 'vitest';
import { forgetWarnings } from '../../../src/base/warnings.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import { deleteRange } from '../../../src/primitives/keys.ts';
import { linkOf } from '../../../src/store/channels/link.ts';
import { openCache } from '../../../src/store/shared-cache/open-caches.ts';
import { pendingWritesMin } from '../../../src/store/shared-cache/writes.ts';
import { bytes, json, memoryStore, type Store, text } from '../../../src/store.ts';
import { failing, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';
import { caches } from './caches.ts';

const metric = async (store: Store, name: string): Promise<number> =>
  Number(
    new RegExp(`quorate_shared_cache_${name}\\{name="c"\\} (\\d+)`).exec(await store.metrics())![1],
  );

describe('calls', () => {
  it('share values, also with a process that opens the cache later, and count them', async () => {
    const { here, there, open, cluster, other } = caches();
    expect(await there.get('a')).toBeUndefined();
    await here.set('a', 'one');
    expect([await there.get('a'), await there.get('a')]).toEqual(['one', 'one']);
    const counts = ['hits_total', 'misses_total', 'fetches_total'].map((name) =>
      metric(other, name),
    );
    expect(await Promise.all(counts)).toEqual([2, 1, 1]);
    await there.set('a', '');
    expect([await here.get('a'), await open(cluster.open()).get('a')]).toEqual(['', '']);
    await here.delete('a');
    expect([await there.get('a'), await metric(other, 'bytes')]).toEqual([undefined, 0]);
  });

  it('expire a value, and delete with a TTL that has run out', async () => {
    const { here, there, pass } = caches();
    await Promise.all([here.set('a', '1', { ttlMs: 10 }), here.set('b', '1', { ttlMs: Infinity })]);
    await pass(9);
    expect(await there.get('a')).toBe('1');
    await pass(1);
    expect([await here.get('a'), await there.get('a'), await there.get('b')]).toEqual([
      undefined,
      undefined,
      '1',
    ]);
    await there.set('b', '2', { ttlMs: 0 });
    expect(await here.get('b')).toBeUndefined();
  });

  it('invalidate by tag and key, and leave other caches alone', async () => {
    const { here, there, other } = caches();
    const tags = { a: ['x'], b: ['x', 'y'], c: ['y'], d: [] };
    for (const [key, each] of Object.entries(tags)) await here.set(key, key, { tags: each });
    await other.sharedCache('other', text).set('a', 'kept', { tags: ['x'] });
    await there.invalidate({ tags: ['x'], keys: ['d'] });
    expect(await Promise.all([...'abcd'].map((key) => there.get(key)))).toEqual([
      undefined,
      undefined,
      'c',
      undefined,
    ]);
    await there.clear();
    expect([await here.get('c'), await other.sharedCache('other', text).get('a')]).toEqual([
      undefined,
      'kept',
    ]);
  });

  it('apply in call order, also with an asynchronous format', async () => {
    const { store, there, pass } = caches();
    const encode = (value: string) => pass(0).then(() => text.encode(value));
    const slow = store.sharedCache('c', { encode, decode: text.decode });
    await Promise.all([
      slow.set('a', '1'),
      slow.delete('a'),
      slow.set('b', '1', { tags: ['x'] }),
      slow.invalidate({ tags: ['x'] }),
      slow.set('c', '1', { tags: ['x'] }),
    ]);
    expect(await Promise.all([...'abc'].map((key) => there.get(key)))).toEqual([
      undefined,
      undefined,
      '1',
    ]);
  });

  it('copy values, keep null, and miss a value of another format without logging it', async () => {
    const { store, other, cluster } = caches();
    const raw = store.sharedCache('c', bytes);
    const value = Buffer.from('secret');
    await raw.set('secret', value);
    value.fill(0);
    (await raw.get('secret'))!.fill(0);
    expect(Buffer.from((await raw.get('secret'))!).toString()).toBe('secret');
    forgetWarnings();
    expect(await other.sharedCache('c').get('secret')).toBeUndefined();
    expect(JSON.stringify(cluster.lines)).toMatch(/^(?!.*secret).*does not match its format/);
    await store.sharedCache('c').set('', null);
    expect(await other.sharedCache('c').get('')).toBeNull();
  });

  it('reject bad input and leave the old value', async () => {
    const { store, here } = caches({ bytesMax: 10_000 });
    await here.set('a', '1');
    await rejects(here.set('a', 1 as never), 'unsupported-value');
    await rejects(here.set('a', '2', { ttlMs: Number.NaN }), 'invalid-config', 'ttlMs');
    await rejects(here.set('a', '2', { signal: AbortSignal.abort() }), 'aborted');
    await rejects(here.get(1 as never), 'invalid-config', 'the key');
    await rejects(here.invalidate({ tag: 'x' } as never), 'invalid-config', 'tag');
    await rejects(
      () => store.sharedCache('c', text, { bytesMax: 1 }),
      'invalid-config',
      'already open',
    );
    await rejects(
      () => store.sharedCache('d', text, { counters: 7 }),
      'invalid-config',
      'counters',
    );
    await rejects(() => store.sharedCache('d'.repeat(257)), 'invalid-name', '256');
    expect(await here.get('a')).toBe('1');
  });

  it('quote no mistyped key or tag in an error', async () => {
    const { here } = caches();
    const calls = [
      here.get(4711 as never),
      here.delete(4711 as never),
      here.set('a', '1', '4711' as never),
      here.set('a', '1', { tags: '4711' as never }),
      here.set('a', '1', { tags: [4711 as never] }),
      here.invalidate('4711' as never),
      here.invalidate({ keys: '4711' as never }),
      here.invalidate({ keys: [4711 as never] }),
    ];
    const errors = calls.map((call) => rejects(call, 'invalid-config'));
    for (const { message } of await Promise.all(errors)) expect(message).not.toContain('4711');
  });

  it('fail clearly on plain etcd', async () => {
    const { here } = caches({}, rig('optimistic'));
    const loaded = here.getOrSet('a', () => '1');
    const calls = [here.get('a'), here.set('a', '1'), here.clear(), loaded, here.take(['a'], {})];
    await Promise.all(
      calls.map((each) => rejects(each, 'native-store-required', 'a shared cache')),
    );
  });
});

describe('counters', () => {
  it('keep the number that the cache was created with, and free the oldest beyond it', async () => {
    const { here, cluster } = caches({ counters: 8 });
    for (const key of numbers(50)) await here.set(`${key}`, `${key}`);
    const later = cluster.open().sharedCache('c', text, { counters: 1_000 });
    const found = await Promise.all(numbers(50).map((key) => later.get(`${key}`)));
    expect(found).toEqual(numbers(50).map((key) => (key < 42 ? undefined : `${key}`)));
    await later.delete('49');
    expect(await here.get('49')).toBeUndefined();
  });

  it('miss no delete after the cache was recreated with another number', async () => {
    const { here, store, cluster } = caches({ counters: 8 });
    await here.set('a', '1');
    await store.core.executor.run(deleteRange, { key: 'quorate/cache/', end: 'quorate/cache0' });
    const later = cluster.open().sharedCache('c', text, { counters: 2 ** 20 });
    await later.set('a', '2');
    await here.delete('a');
    expect(await later.get('a')).toBeUndefined();
  });

  it('are hidden from listings and cannot be written', async () => {
    const { here, store, counters } = caches();
    await Promise.all([here.invalidate({ tags: ['x'] }), store.counter('d').add()]);
    const [counter] = counters();
    await here.set('a', '1', { tags: ['x'] });
    await store.counter(counter!.slice('quorate/counter/'.length)).set(5);
    await rejects(store.put(counter!, '5'), 'reserved-key');
    const listed = await all(store.entries({ prefix: 'quorate/counter/' }));
    expect(listed.map(({ key }) => key)).toEqual([
      counter!.replace('%', '%25'),
      'quorate/counter/d',
    ]);
    expect(await here.get('a')).toBe('1');
  });

  it('are freed by clear(), which revives no value whose tag is invalidated meanwhile', async () => {
    const { here, there, store, counters, inject } = caches();
    await store.counter('c/own').set(7);
    await Promise.all(numbers(4_500).map((key) => here.set(`${key}`, '')));
    await there.invalidate({ tags: ['x'] });
    inject('cache-free', async (send) => {
      await send().finally(async () => {
        await there.set('late', '1', { tags: ['new'] });
        await there.invalidate({ tags: ['new'] });
      });
      return send();
    });
    await here.clear();
    expect(await there.get('late')).toBeUndefined();
    await here.clear();
    expect([counters(), await store.counter('c/own').get()]).toEqual([[], 7]);
  });
});

describe('limits', () => {
  it('evict the least recently used values, in the writer and in a reader', async () => {
    const { here, there, store, other } = caches({ bytesMax: 50_000 });
    for (const key of numbers(20)) {
      await here.set(`${key}`, 'v'.repeat(10_000));
      await Promise.all([there.get(`${key}`), here.get('0')]);
      for (const each of [store, other]) expect(await metric(each, 'bytes')).toBeLessThan(50_000);
    }
    const kept = await Promise.all(['0', '1', '19'].map((key) => here.get(key)));
    expect(kept.map(Boolean)).toEqual([true, false, true]);
  });

  it('pass a value of 8 MiB, and remove the old value for a larger one', async () => {
    const { here, there } = caches();
    const value = 'abcdefg '.repeat(2 ** 20);
    await here.set('a', value);
    expect((await there.get('a')) === value).toBe(true);
    await here.set('a', `${value}.`);
    expect(await there.get('a')).toBeUndefined();
  });

  it('bound pending writes, and leave the allowance to other calls', async () => {
    const t = caches({}, rig('native', {}, { pendingBytesMax: 2 ** 21 }));
    await t.here.set('old', '1');
    const sets = Promise.allSettled(
      numbers(pendingWritesMin).map((key) => t.here.set(`${key}`, '')),
    );
    const gets = Promise.all(numbers(3_000).map(() => t.here.get('none')));
    await rejects(t.here.delete('old'), 'store-overloaded', 'pending writes');
    await Promise.all(numbers(500).map((value) => t.queue.push(value)));
    expect(t.counters().length).toBeLessThan(pendingWritesMin / 2);
    expect((await sets).filter(({ status }) => status === 'rejected')).toEqual([]);
    await gets;
    expect(await t.there.get('old')).toBeUndefined();
    // A rejected delete must also outlast the sets that were queued before it.
    await t.pass(100);
    expect(await t.there.get(`${pendingWritesMin - 1}`)).toBeUndefined();
  });

  it('accept a burst of single writes in order, and keep the other values', async () => {
    const { here, there } = caches();
    await here.set('old', '1');
    const writes = numbers(pendingWritesMin + 2).map((at) =>
      at === 5_100
        ? here.invalidate({ tags: ['x'] })
        : here.set(`${at < 5_000 ? at % 7 : at}`, `${at}`, { tags: at > 5_000 ? ['x'] : [] }),
    );
    await Promise.all(writes);
    const found = await there.getMany(['old', '1', '5099', '5101', '10001']);
    expect(found).toEqual(['1', '4999', undefined, '5101', '10001']);
  });

  it("answer many large fetches at once, and drop no other channel's message", async () => {
    const { store, other, here, there } = caches({ bytesMax: 2 ** 26 });
    const messages = other.channel('news', bytes).subscribe();
    await messages.ready;
    for (const key of numbers(30)) await here.set(`${key}`, 'v'.repeat(2 ** 20));
    const gets = Promise.all(numbers(30).map((key) => there.get(`${key}`)));
    for (const _ of numbers(10))
      await store.channel('news', bytes).publish(new Uint8Array(2 ** 20));
    for (const _ of numbers(10)) await messages.next();
    expect((await gets).filter(Boolean)).toHaveLength(30);
    for (const each of [store, other])
      expect(linkOf(each.core).dropped).toEqual({ publisher: 0, leader: 0, subscriber: 0 });
  });

  it("keep a stalled reader's queue at the leader free for other channels", async () => {
    const { store, other, cluster } = caches();
    const onGap = vi.fn();
    const messages = other.channel('news', bytes).subscribe({ onGap });
    await messages.ready;
    await cluster.clock.advance(1);
    cluster.setConnected(other, false);
    const body = new Uint8Array(2 ** 19);
    for (const _ of numbers(40)) await linkOf(store.core).publish('c%!', body, {});
    await store.channel('news', bytes).publish(body);
    cluster.setConnected(other, true);
    await cluster.within(4_500, messages.next());
    expect(onGap).not.toHaveBeenCalled();
  });
});

describe('failures', () => {
  it("a write that gets no reply holds up none of a queue's calls", async () => {
    const { here, queue, inject, pass, within } = caches();
    await Promise.all([here.set('a', '1'), queue.push(1)]);
    inject('cache-write', () => new Promise(() => {}));
    void Promise.allSettled(numbers(100).map((key) => here.set(`${key}`, '')));
    await pass(20);
    await within(20, queue.push(2));
  });

  it.each(['cache-free', 'write'])(
    'a clear() whose %s gets no reply holds up no other call',
    async (name) => {
      const { here, store, cluster, inject, pass, within } = caches();
      await here.invalidate({ tags: ['x'] });
      cluster.setFull(true);
      inject(name, () => new Promise(() => {}));
      here.clear().catch(() => {});
      await pass(20);
      await within(20, store.delete('key'));
    },
  );

  it('a writer that is only busy is still asked', async () => {
    const { here, there, store } = caches();
    await here.setMany([...'abc'].map((key) => ({ key, value: key })));
    const { mailbox } = openCache(store.core, 'c', {}).peers;
    const send = mailbox.send.bind(mailbox);
    const withoutA = (message: Parameters<typeof send>[1]) =>
      'found' in message && message.found.length > 1
        ? { ...message, found: message.found.slice(0, 1) }
        : message;
    mailbox.send = (to, message, bytes) => send(to, withoutA(message), bytes);
    expect(await there.getMany(['b', 'a'])).toEqual(['b', undefined]);
    expect(await there.get('c')).toBe('c');
  });

  it('a closing process repeats the values that its heir did not get', async () => {
    const { here, there, store, within } = caches();
    await Promise.all([there.get('a'), ...[...'abc'].map((key) => here.set(key, key))]);
    const { mailbox } = openCache(store.core, 'c', {} as never).peers;
    const send = mailbox.send.bind(mailbox);
    let lossesLeft = 2;
    mailbox.send = async (...args) =>
      (args[1].type === 'inheritance' && lossesLeft-- > 0) || send(...args);
    await within(5_000, store.close());
    expect(await Promise.all([...'abc'].map((key) => there.get(key)))).toEqual([...'abc']);
  });

  it('in an outage, a get misses after waitMs, and a delete that timed out applies afterwards', async () => {
    const { here, there, store, cluster, within, pass } = caches({ waitMs: 40 });
    await here.set('a', '1');
    cluster.setConnected(store, false);
    expect(await within(40, here.get('a'))).toBeUndefined();
    const error = await rejects(within(100, here.delete('a', { timeoutMs: 100 })), 'timeout');
    expect(error.maybeApplied).toBe(true);
    cluster.setConnected(store, true);
    await pass(10_000);
    expect([await here.get('a'), await there.get('a')]).toEqual([undefined, undefined]);
  });

  it('a rejected write is made up for by a clear', async () => {
    const { here, there, inject, pass } = caches();
    await there.set('a', '1');
    inject('cache-write', failing('outcome-unknown', true));
    await rejects(here.delete('a'), 'outcome-unknown');
    await pass(1_000);
    expect(await there.get('a')).toBeUndefined();
  });

  it.each(['set', 'delete', 'invalidate', 'clear'] as const)(
    'in a full store, %s() removes the old value and frees the counters',
    async (call) => {
      const { here, there, cluster, counters, sent, pass } = caches();
      await there.set('a', '1', { tags: ['x'] });
      cluster.setFull(true);
      if (call === 'set') await here.set('a', '2');
      else if (call === 'delete') await here.delete('a');
      else if (call === 'invalidate') await here.invalidate({ tags: ['x'] });
      else await here.clear();
      expect(await there.get('a')).toBeUndefined();
      await pass(1);
      expect(counters()).toEqual([]);
      // With nothing to remove, a set takes nothing from the margin.
      const before = sent('write');
      await here.set('a', '3');
      expect(sent('write')).toBe(before);
      cluster.setFull(false);
      await here.set('a', '4');
      expect(await there.get('a')).toBe('4');
    },
  );

  it('a crashed writer is a miss, and is not waited for again', async () => {
    const { here, there, store, other, cluster } = caches();
    for (const key of numbers(20)) await here.set(`${key}`, '1');
    cluster.crash(store);
    expect(await there.get('0')).toBeUndefined();
    const found = await Promise.all(numbers(20).map((key) => there.get(`${key}`)));
    expect([found.filter(Boolean), await metric(other, 'fetches_total')]).toEqual([[], 2]);
  });

  it('closing processes hand their values on, one after the other', async () => {
    let store = memoryStore();
    const reader = store.another();
    for (const key of numbers(100))
      await store.sharedCache('c').set(`${key}`, key, { tags: ['x'] });
    expect(await reader.sharedCache('c').get('0')).toBe(0);
    for (const _ of numbers(3)) {
      await store.advance(1_000);
      const next = store.another();
      await next.sharedCache('c').get('none');
      await store.close();
      store = next;
    }
    const get = (key: number) => reader.sharedCache('c').get(`${key}`);
    expect(await metric(reader, 'bytes')).toBeLessThan(1_000);
    expect(await Promise.all(numbers(100).map(get))).toEqual(numbers(100));
    await Promise.all([store.close(), reader.close()]);
    expect(await get(0)).toBeUndefined();
  });
});

it('Keyv ignores the format, clears one namespace everywhere, and cannot iterate', async () => {
  const { store, other } = rig();
  const open = (each: Store, namespace: string) =>
    Object.assign(new KeyvStorage(each, { cache: each.sharedCache('c', bytes) }), { namespace });
  for (const namespace of ['a', 'b']) await open(store, namespace).set('k', namespace);
  await open(store, 'a').clear();
  expect([await open(other, 'a').get('k'), await open(other, 'b').get('k')]).toEqual([
    undefined,
    'b',
  ]);
  expect(await all(store.entries({ prefix: 'keyv/' }))).toEqual([]);
  await rejects(open(store, 'a').iterator().next(), 'invalid-config', 'cannot list');
  await rejects(
    () => new KeyvStorage(store, { cache: json() as never }),
    'invalid-config',
    'cache',
  );
});

it("Keyv's delete() keeps its place before a later set()", async () => {
  const { store, here } = caches();
  const storage = new KeyvStorage(store, { cache: here });
  await storage.set('a', 1);
  expect(await Promise.all([storage.delete('a'), storage.set('a', 2)])).toEqual([true, true]);
  expect(await storage.get('a')).toBe(2);
});
