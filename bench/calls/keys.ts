/** The rows of keys, locks, limits, messages and the store's own calls. */
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Quorate from '../../src/store.ts';
import {
  any,
  dayMs,
  Echoes,
  each,
  exhaust,
  fresh,
  many,
  nothing,
  page,
  some,
  suite,
  type Untyped,
  value,
  withFresh,
} from './suite.ts';

const rate = { points: 1e9, perMs: dayMs };
const swap =
  "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('set', KEYS[1], ARGV[2]) end";
const release = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end";
/** Redis deletes them by name, because it could find a prefix only by scanning every key. */
const keysUnder = (prefix: string) => Array.from({ length: page }, (_, at) => `${prefix}/k${at}`);

export const keys = suite({
  quorate: async ({ store, entry }) =>
    store.keyspace('keys/', (await entry<typeof Quorate>('store')).text),
  redis({ redis }) {
    redis.defineCommand('swap', { numberOfKeys: 1, lua: swap });
    return redis;
  },
  fill: [
    (q, keys) => q.transaction((txn) => each(keys, (key) => txn.put(key, value))),
    (r, keys) => r.mset(keys.flatMap((key) => [key, value])),
  ],
  rows: {
    'Keyspace.get': [(q) => q.get(any()), (r) => r.get(any())],
    'Keyspace.entry': [(q) => q.entry(any()), (r) => r.get(any())],
    'Keyspace.entries, a page': [
      (q) => exhaust(q.entries({ prefix: 'k', limit: page })),
      (r) => r.mget(some()),
      page,
    ],
    'Keyspace.entries, all': [
      (q) => exhaust(q.entries({ prefix: 'k' })),
      (r) => scan(r, 'k*', (keys) => r.mget(keys)),
      'all',
    ],
    'Transaction.get, a page': [
      (q) => q.transaction((txn) => each(some(), (key) => txn.get(key))),
      (r) => r.mget(some()),
      page,
    ],
    'Keyspace.put': [(q) => q.put(any(), value), (r) => r.set(any(), value)],
    'Keyspace.put, with a TTL': [
      (q) => q.put(any(), value, { ttlMs: dayMs }),
      (r) => r.set(any(), value, 'PX', dayMs),
    ],
    'Keyspace.put + delete': [
      withFresh(
        (q, key) => q.put(key, value),
        (q, key) => q.delete(key),
      ),
      withFresh(
        (r, key) => r.set(key, value),
        (r, key) => r.del(key),
      ),
    ],
    'Keyspace.compareAndSet': [
      (q) => q.compareAndSet(any(), { expected: value, value }),
      (r) => r.swap(any(), value, value),
    ],
    'Keyspace.transaction, a read and a write': [
      (q) => q.transaction(async (txn) => txn.put(fresh(), (await txn.get(any()))!)),
      async (r) => r.swap(any(), await r.get(any()), value),
    ],
    'Transaction.put, a page': [
      (q) => q.transaction((txn) => each(some(), (key) => txn.put(key, value))),
      (r) => r.mset(some().flatMap((key) => [key, value])),
      page,
    ],
    'Transaction.delete, a page of absent keys': [
      (q) => q.transaction((txn) => each(many(fresh), (key) => txn.delete(key))),
      (r) => r.del(many(fresh)),
      page,
    ],
    'Keyspace.transaction + deleteAll, a page': [
      withFresh(
        (q, key) => q.transaction((txn) => each(keysUnder(key), (at) => txn.put(at, value))),
        (q, key) => q.deleteAll({ prefix: `${key}/` }),
      ),
      withFresh(
        (r, key) => r.mset(keysUnder(key).flatMap((at) => [at, value])),
        (r, key) => r.del(keysUnder(key)),
      ),
      page,
    ],
    'Keyspace.watch, a put until it is seen': [
      withFresh(async (q, key) => {
        const after = (await q.put(key, value)) - 1;
        for await (const _ of q.watch({ key, after })) break;
      }),
    ],
  },
});

export async function scan(
  redis: Untyped,
  match: string,
  use: (keys: string[]) => unknown,
): Promise<void> {
  for await (const keys of redis.scanStream({ match, count: 1_000 }))
    if (keys.length > 0) await use(keys);
}

export const coordination = suite({
  async quorate({ store, entry, signal }) {
    const { text } = await entry<typeof Quorate>('store');
    const setting = await store.setting('setting', text, { initial: '' });
    setting.onChange(nothing);
    signal.addEventListener('abort', () => setting.close());
    return { store, text, setting, limiter: store.limiter('limiter', rate) };
  },
  redis({ redis, library }) {
    redis.defineCommand('release', { numberOfKeys: 1, lua: release });
    const options = { storeClient: redis, points: rate.points, duration: dayMs / 1_000 };
    async function lock(name: string): Promise<void> {
      const owner = fresh();
      while ((await redis.set(`lock/${name}`, owner, 'PX', 10_000, 'NX')) === null) await sleep(5);
      await redis.release(`lock/${name}`, owner);
    }
    return {
      redis,
      lock,
      limiter: new (library('rate-limiter-flexible').RateLimiterRedis)(options),
    };
  },
  fill: [
    ({ store, limiter }, keys) =>
      each(keys, (key) =>
        Promise.all([store.limit(key, rate), limiter.take(key), store.counter(key).set(1)]),
      ),
    ({ redis, limiter }, keys) =>
      each(keys, (key) => Promise.all([limiter.consume(key), redis.set(`n/${key}`, 1)])),
  ],
  rows: {
    'Store.limit': [(q) => q.store.limit(any(), rate), (r) => r.limiter.consume(any())],
    'Store.limit, one key': [(q) => q.store.limit('hot', rate), (r) => r.limiter.consume('hot')],
    'Store.limit + resetLimit': [
      withFresh(
        (q, key) => q.store.limit(key, rate),
        (q, key) => q.store.resetLimit(key),
      ),
      withFresh(
        (r, key) => r.limiter.consume(key),
        (r, key) => r.limiter.delete(key),
      ),
    ],
    'Limiter.take': [(q) => q.limiter.take(any()), (r) => r.limiter.consume(any())],
    'Counter.add': [(q) => q.store.counter(any()).add(), (r) => r.redis.incr(`n/${any()}`)],
    'Counter.set': [(q) => q.store.counter(any()).set(1), (r) => r.redis.set(`n/${any()}`, 1)],
    'Counter.get': [(q) => q.store.counter(any()).get(), (r) => r.redis.get(`n/${any()}`)],
    'Store.lock': [(q) => q.store.lock(fresh(), nothing), (r) => r.lock(fresh())],
    'Store.lock, one name': [(q) => q.store.lock('one', nothing), (r) => r.lock('one')],
    'Store.lock, ten names': [
      (q) => q.store.lock(Array.from({ length: 10 }, fresh), nothing),
      (r) => each(Array.from({ length: 10 }, fresh), r.lock),
      10,
    ],
    'Store.acquire': [
      async (q) => (await q.store.acquire(fresh())).release(),
      (r) => r.lock(fresh()),
    ],
    'Store.lead': [(q) => q.store.lead(fresh(), nothing), (r) => r.lock(fresh())],
    'Store.once': [
      (q) => q.store.once(fresh(), () => value),
      withFresh(
        (r, key) => r.redis.get(key),
        (r, key) => r.lock(key),
        (r, key) => r.redis.set(key, value),
      ),
    ],
    'Store.once, completed': [(q) => q.store.once('done', () => value), (r) => r.redis.get('k0')],
    'Store.setting': [
      async (q) => (await q.store.setting(fresh(), q.text, { initial: '' })).close(),
    ],
    'Setting.set + onChange': [(q) => q.setting.set(fresh())],
  },
});

/** Every process subscribes, and a call lasts until its message has come back. */
export const messages = suite({
  async quorate({ store, signal }) {
    const echoes = new Echoes();
    type Message = [key: string, value: string];
    const [topic, channel] = [store.topic<Message>('topic'), store.channel<Message>('channel')];
    for (const source of [topic.subscribe({ signal }), channel.subscribe({ signal })]) {
      void exhaust<{ value: Message }>(source, ({ value: [key] }) => echoes.hear(key), signal);
      await source.ready;
    }
    return { store, topic, channel, echoes };
  },
  async redis({ redis, signal }) {
    const echoes = new Echoes();
    const [subscriber, reader] = [redis.duplicate(), redis.duplicate()];
    subscriber.on('message', (_: string, message: string) => echoes.hear(JSON.parse(message)[0]));
    await subscriber.subscribe('channel');
    signal.addEventListener('abort', () => subscriber.disconnect());
    async function read(last: string): Promise<void> {
      while (!signal.aborted) {
        const [[, entries]] = await reader.xread('BLOCK', 0, 'STREAMS', 'topic', last);
        for (const [, [key]] of entries) echoes.hear(key);
        [last] = entries.at(-1);
      }
    }
    void read(await redis.xadd('topic', '*', 'first', ''));
    return { redis, echoes };
  },
  rows: {
    'Topic.publish + subscribe': [
      (q) => q.echoes.of((key) => q.topic.publish([key, value])),
      (r) => r.echoes.of((key) => r.redis.xadd('topic', '*', key, value)),
    ],
    'Transaction.publish, a page': [
      (q) => q.store.transaction((txn) => many(() => txn.publish(q.topic, ['', value]))),
      (r) => r.redis.multi(many(() => ['xadd', 'topic', '*', '', value])).exec(),
      page,
    ],
    'Channel.publish + subscribe': [
      (q) => q.echoes.of((key) => q.channel.publish([key, value])),
      (r) => r.echoes.of((key) => r.redis.publish('channel', JSON.stringify([key, value]))),
    ],
  },
});

/** These run last, beside the entries of all other suites. */
export const whole = suite({
  quorate: ({ store }) => store,
  redis: ({ redis }) => redis,
  rows: {
    'Store.health': [(q) => q.health(), (r) => r.info('replication')],
    'Store.members': [(q) => q.members(), (r) => r.info('replication')],
    'Store.metrics': [(q) => q.metrics()],
    'Store.queues': [(q) => q.queues()],
    'Store.jobs': [(q) => q.jobs()],
    'Store.scheduleHistory': [(q) => q.scheduleHistory('nightly')],
    'Store.flush, with a put': [(q) => q.flush(() => q.put('flushed', value))],
  },
});
