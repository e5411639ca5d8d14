/** The rate-limit adapters on virtual time. `test/package` runs them in their frameworks. */
import { describe, expect, it } from 'vitest';
import { HitCounts } from '../../../src/adapters/hit-counts.ts';
import { RateLimitStore } from '../../../src/express-rate-limit.ts';
import { type FastifyStore, rateLimitStore } from '../../../src/fastify-rate-limit.ts';
import { KeyvStorage } from '../../../src/keyv.ts';
import { ThrottlerStore } from '../../../src/nestjs-throttler.ts';
import { NodeCrypto } from '../../../src/platform/crypto/node-crypto.ts';
import { rateLimiter } from '../../../src/rate-limiter-flexible.ts';
import { memoryStore, type Store } from '../../../src/store.ts';
import { rejects } from '../support/rig.ts';

type Method = 'incr' | 'read' | 'decr';

function call(limiter: FastifyStore, method: Method): Promise<unknown> {
  return new Promise((resolve, reject) =>
    limiter[method]('ip', (error, result) => (error ? reject(error) : resolve(result)), 1_000, 1),
  );
}

describe('@nestjs/throttler', () => {
  it('blocks for blockDuration from the first excess hit, and then resets the count', async () => {
    const store = memoryStore();
    const storage = new ThrottlerStore(store);
    const hit = (name = 'default') => storage.increment('ip', 2_000, 1, 10_000, name);
    expect(await hit()).toEqual({
      totalHits: 1,
      timeToExpire: 2,
      isBlocked: false,
      timeToBlockExpire: 0,
    });
    expect(await hit()).toMatchObject({ isBlocked: true, timeToBlockExpire: 10 });
    expect(await hit('other')).toMatchObject({ isBlocked: false });
    await store.advance(6_000);
    expect(await hit()).toMatchObject({ isBlocked: true, timeToBlockExpire: 4 });
    await store.advance(4_000);
    expect(await hit()).toMatchObject({ totalHits: 1, isBlocked: false });
  });

  it('rejects until the window ends if blockDuration is 0, and accepts numbers as text', async () => {
    const store = memoryStore();
    const storage = new ThrottlerStore(store);
    const hit = () => storage.increment('ip', '5000' as never, '1' as never, 0);
    await hit();
    await store.advance(2_000);
    expect(await hit()).toMatchObject({ isBlocked: true, timeToBlockExpire: 3 });
  });
});

it.each(['x'.repeat(2_000), 'é'.repeat(600), '\ud800'])(
  'counts hits for very long or ill-formed keys (%#)',
  async (key) => {
    const store = memoryStore();
    const nest = new ThrottlerStore(store);
    const express = new RateLimitStore(store);
    for (const hit of [
      (k: string) => nest.increment(k, 1_000),
      (k: string) => express.increment(k),
    ]) {
      const hits = [await hit(`${key}a`), await hit(`${key}a`), await hit(`${key}b`)];
      expect(hits.map(({ totalHits }) => totalHits)).toEqual([1, 2, 1]);
    }
    await express.resetKey(`${key}a`);
    expect(await express.get(`${key}a`)).toMatchObject({ totalHits: 0 });
  },
);

describe('@fastify/rate-limit', () => {
  it('applies exponential backoff when `max` is given as a string', async () => {
    const limiter = new (rateLimitStore(memoryStore()))({ exponentialBackoff: true });
    const hit = () =>
      new Promise((resolve) => limiter.incr('ip', (_, hits) => resolve(hits), 1_000, '1' as never));
    expect([await hit(), await hit(), await hit()].at(-1)).toEqual({ current: 3, ttl: 2_000 });
  });

  it.each([
    [{}, [1_000, 900, 800, 700]],
    [{ continueExceeding: true }, [1_000, 1_000, 1_000, 1_000]],
    [{ exponentialBackoff: true }, [1_000, 1_000, 2_000, 4_000]],
  ])('with %o, successive hits report %j ms until the reset', async (options, ttls) => {
    const store = memoryStore();
    const limiter = new (rateLimitStore(store))(options);
    for (const [at, ttl] of ttls.entries()) {
      expect(await call(limiter, 'incr')).toEqual({ current: at + 1, ttl });
      await store.advance(100);
    }
  });

  it('`read` and `decr` do not start a rate-limit window, and `decr` never takes the count below zero', async () => {
    const limiter = new (rateLimitStore(memoryStore()))({});
    expect(await call(limiter, 'decr')).toEqual({ current: 0, ttl: 0 });
    expect(await call(limiter, 'read')).toEqual({ current: 0, ttl: 0 });
    for (const method of ['incr', 'decr', 'decr', 'incr'] as const) await call(limiter, method);
    expect(await call(limiter, 'read')).toEqual({ current: 1, ttl: 1_000 });
  });

  it('counts each route, limiter and prefix separately', async () => {
    const store = memoryStore();
    const global = new (rateLimitStore(store))({});
    const limiters = [
      global,
      new (rateLimitStore(store, { prefix: 'other/' }))({}),
      ...['/a', '/b'].map((url) => global.child({ routeInfo: { method: 'GET', url } })),
      ...[1, 2, 2].map((max) => global.child({ routeInfo: {}, max, timeWindow: 1_000 })),
    ];
    for (const each of limiters) expect(await call(each, 'incr')).toMatchObject({ current: 1 });
  });

  it('limits a client whose every request creates a limiter', async () => {
    const global = new (rateLimitStore(memoryStore()))({});
    const hit = () => call(global.child({ routeInfo: {}, max: 1, timeWindow: 1_000 }), 'incr');
    for (const current of [1, 2, 3]) expect(await hit()).toMatchObject({ current });
  });

  it('rejects a second registration of one class without a prefix', async () => {
    const Limiter = rateLimitStore(memoryStore());
    new Limiter({});
    await rejects(() => new Limiter({}), 'invalid-config', '`prefix`');
  });

  it('passes errors to the callback', async () => {
    const store = memoryStore();
    await store.close();
    await rejects(call(new (rateLimitStore(store))({}), 'incr'), 'closing');
  });
});

describe('the default prefix', () => {
  class Base {
    duration = 1;
  }
  const flexible = { RateLimiterRedis: class extends Base {}, RateLimiterRes: Base };
  type Open = (store: Store, options: { prefix?: string; local?: boolean }) => unknown;

  it.each<[string, Open]>([
    ['express-rate-limit', (store, options) => new RateLimitStore(store, options)],
    ['@fastify/rate-limit', (store, options) => new (rateLimitStore(store, options))({})],
    ['@nestjs/throttler', (store, options) => new ThrottlerStore(store, options)],
    [
      'rate-limiter-flexible',
      (store, { prefix, local }) =>
        rateLimiter(flexible, store, { keyPrefix: prefix, local } as never),
    ],
  ])('serves one limiter of %s in each store', async (library, open) => {
    for (const store of [memoryStore(), memoryStore()]) {
      for (const local of [false, true]) {
        open(store, { local });
        await rejects(() => open(store, { local }), 'invalid-config', library);
        for (const prefix of ['shared/', 'shared/']) open(store, { local, prefix });
      }
      await store.close();
    }
  });

  it('is free again after a shutdown, which keeps the counts', async () => {
    const store = memoryStore();
    const old = new RateLimitStore(store);
    await old.increment('ip');
    old.shutdown();
    await rejects(old.increment('ip'), 'closing');
    await rejects(old.resetKey('ip'), 'closing');
    expect(await new RateLimitStore(store).increment('ip')).toMatchObject({ totalHits: 2 });
    old.shutdown();
    await rejects(() => new RateLimitStore(store), 'invalid-config');

    new ThrottlerStore(store).onApplicationShutdown();
    expect(await new ThrottlerStore(store).increment('ip', 1_000)).toMatchObject({ totalHits: 1 });
  });
});

it('HitCounts sets, deletes and expires a hit count', async () => {
  const store = memoryStore();
  const counts = new HitCounts(store, '', {}, new NodeCrypto());
  await counts.run('add', 'k', { hits: -2, windowMs: 500 });
  expect(await counts.run('set', 'k', { hits: 7, windowMs: 9_000 })).toEqual([7, 9_000]);
  await store.advance(5_000);
  expect(await counts.run('delete', 'k')).toEqual([7, 4_000]);
  expect(await counts.run('delete', 'k')).toBeNull();
  expect(await counts.run('add', 'k', { windowMs: 3_000 })).toEqual([1, 3_000]);
  await store.advance(3_000);
  expect(await counts.run('read', 'k')).toBeNull();
  await rejects(counts.run('add', 'k', { hits: Number.NaN }), 'out-of-range');
});

it('deleteMany() returns a result per key to Keyv 6, and a single boolean to older versions', async () => {
  const deleted = async (storage: KeyvStorage) => {
    await storage.set('a', 1);
    return storage.deleteMany(['a', 'b']);
  };
  const storage = () => new KeyvStorage(memoryStore());
  expect(await deleted(storage().on())).toEqual([true, false]);
  expect(await deleted(Object.assign(storage().on(), { namespace: undefined }))).toBe(true);
  expect(await deleted(storage())).toBe(true);
});
