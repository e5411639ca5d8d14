/** The rows of caches and machines, which keep entries in the application's memory. */
import type * as Quorate from '../../src/store.ts';
import {
  any,
  dayMs,
  each,
  fresh,
  nothing,
  page,
  some,
  stored,
  suite,
  type Untyped,
  value,
  withFresh,
} from './suite.ts';

const bytesMax = 2 ** 27;
const lifetime = { ttlMs: dayMs };
const load = () => value;
const set = (redis: Untyped, key: string) => redis.set(`cache/${key}`, value, 'PX', dayMs);
const get = (redis: Untyped, key = any()) => redis.get(`cache/${key}`);
const del = (redis: Untyped, key: string) => redis.del(`cache/${key}`);
const setMany = (redis: Untyped, keys: string[]) =>
  redis.pipeline(keys.map((key) => ['set', `cache/${key}`, value, 'PX', dayMs])).exec();
const entriesOf = (keys: string[]) => keys.map((key) => ({ key, value }));

export const sharedCache = suite({
  async quorate({ store, entry }) {
    const { text } = await entry<typeof Quorate>('store');
    return {
      cache: store.sharedCache('shared', text, { bytesMax }),
      other: store.sharedCache('other', text),
    };
  },
  redis: ({ redis }) => redis,
  fill: [(q, keys) => q.cache.setMany(entriesOf(keys), lifetime), setMany],
  rows: {
    'SharedCache.get': [(q) => q.cache.get(any()), get],
    'SharedCache.getMany, a page': [
      (q) => q.cache.getMany(some()),
      (r) => r.mget(some().map((key) => `cache/${key}`)),
      page,
    ],
    'SharedCache.getOrSet, a miss': [
      (q) => q.cache.getOrSet(fresh(), load, lifetime),
      withFresh(get, set),
    ],
    'SharedCache.set': [(q) => q.cache.set(any(), value, lifetime), (r) => set(r, any())],
    'SharedCache.setMany, a page': [
      (q) => q.cache.setMany(entriesOf(some()), lifetime),
      (r) => setMany(r, some()),
      page,
    ],
    'SharedCache.set + delete': [
      withFresh(
        (q, key) => q.cache.set(key, value, lifetime),
        (q, key) => q.cache.delete(key),
      ),
      withFresh(set, del),
    ],
    'SharedCache.set + invalidate, a tag': [
      withFresh(
        (q, key) => q.cache.set(key, value, { tags: [key] }),
        (q, key) => q.cache.invalidate({ tags: [key] }),
      ),
    ],
    'SharedCache.clear': [(q) => q.other.clear()],
  },
});

export const localCache = suite({
  async quorate({ store, entry }) {
    const { text } = await entry<typeof Quorate>('store');
    const open = (name: string) =>
      store.cache(name, text, { ...lifetime, staleMs: 60_000, bytesMax });
    const cache = open('local');
    for (let at = 0; at < stored.count; at++)
      await cache.getOrSet(`k${at}`, load, { tags: [`k${at}`] });
    return { cache, other: open('other') };
  },
  redis: ({ redis }) => redis,
  fill: [nothing, setMany],
  rows: {
    'Cache.getOrSet, a hit': [(q) => q.cache.getOrSet(any(), load), get],
    'Cache.getOrSet + invalidate, a tag': [
      withFresh(
        (q, key) => q.cache.getOrSet(key, load, { tags: [key] }),
        (q, key) => q.cache.invalidate({ tags: [key] }),
      ),
      withFresh(get, set, del),
    ],
    'Cache.clear': [(q) => q.other.clear()],
  },
});

const increment = `local row = cjson.decode(redis.call('hget', 'rows', ARGV[1]))
row.count = row.count + 1
redis.call('hset', 'rows', ARGV[1], cjson.encode(row))`;
const scanned = 1_000;
const first = { count: 0, note: 'x' };

export const machines = suite({
  async quorate({ store, entry, signal }) {
    const { machine, map, orderedMap, list, set } = await entry<typeof Quorate>('store');
    const definition = machine({
      state: {
        rows: map<string, typeof first>(),
        few: map<number, typeof first>(),
        ordered: orderedMap<string, number>(),
        log: list<string>(),
        seen: set<string>(),
      },
      commands: {
        fill({ rows }, keys: string[]) {
          for (const key of keys) rows.set(key, first);
        },
        add({ rows }, key: string) {
          rows.set(key, { ...first, count: (rows.get(key)?.count ?? 0) + 1 });
        },
        total({ rows }, keys: string[]) {
          return keys.reduce((sum, key) => sum + rows.get(key)!.count, 0);
        },
        scan({ few }) {
          while (few.size < scanned) few.set(few.size, first);
          let count = 0;
          for (const row of few.values()) count += row.count;
          return count;
        },
        rotate({ ordered, log, seen }, key: string) {
          ordered.set(key, log.push(key));
          seen.add(key);
          if (log.length <= page) return;
          ordered.delete(ordered.first()![0]);
          seen.delete(log.shift()!);
        },
      },
      queries: { row: ({ rows }, key: string) => rows.get(key) },
    });
    const rows = await store.machine('rows', definition);
    rows.onChange(nothing);
    signal.addEventListener('abort', () => rows.close());
    return { store, rows, definition };
  },
  redis({ redis }) {
    redis.defineCommand('increment', { numberOfKeys: 0, lua: increment });
    return redis;
  },
  fill: [
    (q, keys) => q.rows.commands.fill(keys),
    (r, keys) => r.hset('rows', ...keys.flatMap((key) => [key, JSON.stringify(first)])),
  ],
  rows: {
    'StoreMachine.queries': [
      (q) => q.rows.queries.row(any()),
      async (r) => JSON.parse(await r.hget('rows', any())),
    ],
    'StoreMachine.queries, local': [(q) => q.rows.queries.row(any(), { consistency: 'local' })],
    'StoreMachine.live, the first value': [
      async (q) => {
        for await (const _ of q.rows.live.row(any())) break;
      },
    ],
    'StoreMachine.commands + onChange': [
      (q) => q.rows.commands.add(any()),
      (r) => r.increment(any()),
    ],
    'StoreMachine.commands, with an idempotency key': [
      (q) => q.rows.commands.add(any(), { idempotencyKey: fresh() }),
    ],
    'StoreMachine.commands, reading a page': [
      (q) => q.rows.commands.total(some()),
      async (r) => each(await r.hmget('rows', some()), JSON.parse),
      page,
    ],
    'StoreMachine.commands, scanning 1,000 objects': [
      (q) => q.rows.commands.scan(),
      undefined,
      scanned,
    ],
    'StoreMachine.commands, on an ordered map, a list and a set': [
      (q) => q.rows.commands.rotate(fresh()),
    ],
    'Store.machine + deleteMachine, StoreMachine.close': [
      withFresh(
        async (q, name) => (await q.store.machine(name, q.definition)).close(),
        (q, name) => q.store.deleteMachine(name),
      ),
    ],
  },
});
