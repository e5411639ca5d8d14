/** The local limiter: its bound, its writes, and what it does when the store is late. */
import { expect, it } from 'vitest';
import { RateLimitStore } from '../../../src/express-rate-limit.ts';
import { rateLimitStore } from '../../../src/fastify-rate-limit.ts';
import { ThrottlerStore } from '../../../src/nestjs-throttler.ts';
import type { Limiter, LimiterOptions } from '../../../src/store.ts';
import { failing, forever, losingReply, numbers, override, rejects, rig } from '../support/rig.ts';
import { metric } from '../support/session-rig.ts';

const report = 'limit-until';

function setUp(given: Partial<LimiterOptions> = {}) {
  const t = rig();
  const options = { points: 100, perMs: 60_000, ...given };
  return { ...t, options, api: t.store.limiter('api', options) };
}

async function burst(limiter: Limiter, count: number, cost = 1): Promise<number> {
  const answers = await Promise.all(numbers(count).map(() => limiter.take('k', { cost })));
  return answers.filter(({ allowed }) => allowed).length;
}

it('writes nothing below half the slack, on a timer or for a denial', async () => {
  const t = setUp();
  await t.within(30_000, burst(t.api, 4));
  expect(await t.api.take('k', { cost: 97 })).toMatchObject({
    allowed: false,
    remaining: 96,
    retryAfterMs: 30_000,
  });
  await t.within(0, t.api.take('k', { cost: 0 }));
  expect(t.sent(report)).toBe(0);
  await t.within(0, t.api.take('k'));
  expect(t.sent(report)).toBe(1);
});

it('shares counts between handles, and starts again only with the next window', async () => {
  const t = setUp({ points: 3 });
  expect(await burst(t.api, 5)).toBe(3);
  expect(await burst(t.store.limiter('api', t.options), 5)).toBe(0);
  expect(await burst(t.store.limiter('api', { points: 3, perMs: 30_000 }), 5)).toBe(3);
  await t.pass(60_000);
  expect(await burst(t.api, 5)).toBe(3);
  const nowMs = t.cluster.clock.wallMs();
  t.cluster.clock.wallMs = () => nowMs - 10;
  expect(await burst(t.api, 5)).toBe(0);
});

it.each([1, 7])(
  'decides a burst of cost %i within waitMs, however small the slack',
  async (cost) => {
    const t = setUp({ slack: 1 });
    t.inject(report, (send) => t.sleep(100).then(send), 1_000);
    expect(await t.within(200, burst(t.api, 300, cost))).toBe(Math.floor(100 / cost));
    expect(await burst(t.other.limiter('api', t.options), 300, cost)).toBe(1);
  },
);

it.each([
  ['allow', 100],
  ['deny', 10],
] as const)(
  'with whenLate %s, admits %i in an outage and waits only once',
  async (whenLate, admitted) => {
    const t = setUp({ whenLate, waitMs: 40 });
    t.cluster.setConnected(t.store, false);
    expect((await t.within(40, burst(t.api, 20))) + (await burst(t.api, 200))).toBe(admitted);
    expect(await metric(t.store, 'limiter_late_reports_total')).toBe(1);
    t.cluster.setConnected(t.store, true);
    await t.pass(2_000);
    expect(await burst(t.other.limiter('api', t.options), 200)).toBe(Math.max(10, 100 - admitted));
  },
);

it.each([losingReply, failing('no-space')])(
  'counts each point once after failure %#',
  async (fault) => {
    const t = setUp({ whenLate: 'deny' });
    t.inject(report, fault);
    await t.within(2_000, burst(t.api, 5));
    expect(await burst(t.api, 200)).toBe(95);
  },
);

it.each(['allow', 'deny'] as const)(
  '%s decides beyond keysMax if every key is busy',
  async (whenLate) => {
    const t = setUp({ whenLate, keysMax: 1, points: 1 });
    expect(await burst(t.api, 2)).toBe(1);
    for (const key of numbers(10))
      expect((await t.api.take(`${key}`)).allowed).toBe(whenLate === 'allow');
    expect(await burst(t.api, 1)).toBe(0);
    expect(await metric(t.store, 'limiter_reports_total')).toBe(1);
    expect(await metric(t.store, 'limiter_overflows_total')).toBe(10);
  },
);

it.each([100, 5])(
  'after a flood of keys, a limit of %i holds for old and new ones',
  async (points) => {
    const t = setUp({ keysMax: 20, points });
    expect(await burst(t.api, 200)).toBe(points);
    let admitted = 0;
    for (const at of numbers(400)) {
      await t.within(0, t.api.take(`quiet ${at}`));
      if (at >= 200 && (await t.within(0, t.api.take('new'))).allowed) admitted++;
    }
    expect([admitted, await burst(t.api, 1)]).toEqual([points, 0]);
    expect(t.logged()).toEqual([{ limiter: t.api.name, keysMax: 20 }]);
  },
);

it.each([1, 3])(
  'a flood too fast to report, at a cost of %i, leaves a low limit on',
  async (cost) => {
    const t = setUp({ keysMax: 1_000, points: 5 });
    for (const keys of [1_000, 20])
      await t.within(
        0,
        Promise.all(numbers(keys).map((at) => t.api.take(`${keys} ${at}`, { cost }))),
      );
    expect(await t.within(250, burst(t.api, 20))).toBe(5);
  },
);

it('an adapter counts denials without reporting them, also at a limit of 0 in a flood', async () => {
  const t = rig();
  const hits = new RateLimitStore(t.store, { local: true, keysMax: 10 });
  hits.init({ windowMs: 1_000, ...{ limit: 0 } });
  for (const at of numbers(100)) {
    await hits.increment(`quiet ${at}`);
    if (at >= 50) await hits.increment('busy');
  }
  expect([(await hits.get('busy')).totalHits, t.sent(report)]).toEqual([50, 0]);
});

it("the adapters take the limiter's options, and check them at once", async () => {
  const t = rig();
  t.inject(report, forever, 10);
  const options = { local: true, slack: 2, waitMs: 0, whenLate: 'deny' } as const;
  const nest = new ThrottlerStore(t.store, options);
  for (const isBlocked of [false, false, true])
    expect(await nest.increment('k', 5_000, 100)).toMatchObject({ isBlocked });
  for (const wrong of [{ keysMax: 0 }, { slack: -1 }, { whenLate: 'wait' }])
    await rejects(
      () => rateLimitStore(t.store, { local: true, ...(wrong as object) }),
      'invalid-config',
      ...Object.keys(wrong),
    );
});

it('a flood of keys sends few reports, and leaves room for the keys that need one', async () => {
  const t = setUp({ points: 5, whenLate: 'deny' });
  t.inject(report, (send) => t.sleep(50).then(send), 1_000);
  await Promise.all(numbers(2_000).map((key) => t.api.take(`${key}`)));
  expect(await metric(t.store, 'limiter_reports_total')).toBe(16);
  expect(await t.within(250, burst(t.api, 9))).toBe(5);
});

it('caps the reports in flight, and does not wait beyond that', async () => {
  const t = setUp({ points: 5, whenLate: 'deny' });
  t.inject(report, forever, 1_000);
  await t.within(250, Promise.all(numbers(2_000).map((at) => t.api.take(`${at >> 1}`))));
  expect(await burst(t.api, 3)).toBe(1);
  expect(await metric(t.store, 'limiter_reports_total')).toBe(128);
});

it('a flood of keys beyond their slack leaves the store idle most of the time', async () => {
  const t = setUp({ points: 5, whenLate: 'deny' });
  override(t.store.core.client.backend, { hasManualClock: false });
  let busyMs = 0;
  t.inject(
    report,
    (send) =>
      t
        .sleep(5)
        .then(() => (busyMs += 5))
        .then(send),
    1_000,
  );
  await t.within(5, t.api.take('k'));
  const flood = (step: number) => numbers(60).map((at) => t.api.take(`${step} ${at >> 1}`));
  const first = Promise.all(flood(-1));
  let busyKey: Promise<number> | undefined;
  for (const step of numbers(80)) {
    flood(step);
    if (step === 10) busyKey = burst(t.api, 9);
    await t.pass(5);
  }
  expect(busyMs).toBeLessThan(400 / 4);
  expect([(await first).every(({ allowed }) => allowed), await busyKey]).toEqual([true, 4]);
});

it('a flood of names sends few reports, and leaves no metrics behind', async () => {
  const t = setUp({ points: 5 });
  await t.within(
    0,
    Promise.all(numbers(1_001).map((at) => t.store.limiter(`${at}`, t.options).take('k'))),
  );
  expect(await metric(t.store, 'limiter_reports_total')).toBe(64);
  await t.pass(60_000);
  await t.api.take('k');
  expect(await metric(t.store, 'limiter_reports_total')).toBe(1);
});

it("with 'deny', a report whose outcome stays unknown does not block its key", async () => {
  const t = setUp({ whenLate: 'deny' });
  t.inject(report, failing('cluster-restored', true));
  await t.within(2_000, burst(t.api, 5));
  expect([await metric(t.store, 'limiter_late_reports_total'), await burst(t.api, 200)]).toEqual([
    1, 95,
  ]);
});

it('rejects invalid arguments, and calls after close', async () => {
  const t = setUp();
  for (const wrong of [
    { points: undefined },
    { perMs: 0 },
    { slack: -1 },
    { waitMs: Number.NaN },
    { whenLate: 'wait' },
    { keysMax: 0 },
  ])
    await rejects(
      () => t.store.limiter('x', { ...t.options, ...(wrong as object) }),
      'invalid-config',
      ...Object.keys(wrong),
    );
  await rejects(t.api.take('k', { cost: -1 }), 'out-of-range', 'refunds');
  await rejects(Reflect.apply(t.api.take, t.api, [undefined]), 'invalid-name');
  await t.within(0, t.store.close());
  await rejects(t.api.take('k'), 'closing');
});

it('express-rate-limit counts any key locally, and rejects what needs exact counts', async () => {
  const t = rig();
  const open = (settings: object) => {
    const hits = new RateLimitStore(t.store, { local: true, prefix: 'shared/' });
    return { hits, init: () => hits.init({ windowMs: 1_000, ...{ limit: 2, ...settings } }) };
  };
  const { hits, init } = open({});
  init();
  for (const key of ['', 'x'.repeat(5_000)])
    for (const totalHits of [1, 2, 3, 4])
      expect(await hits.increment(key)).toMatchObject({ totalHits });
  await rejects(hits.decrement('k'), 'invalid-config', 'decrement');
  await rejects(hits.resetKey('k'), 'invalid-config', 'resetKey');
  for (const wrong of [
    { limit: () => 1 },
    { skipFailedRequests: true },
    { skipSuccessfulRequests: true },
  ]) {
    const other = open(wrong);
    await rejects(other.init, 'invalid-config', ...Object.keys(wrong));
    await rejects(other.hits.increment('k'), 'invalid-config');
  }
});

it("Fastify's and Nest's adapters reject what needs exact counts", async () => {
  const { store } = rig();
  const Local = rateLimitStore(store, { local: true, prefix: 'shared/' });
  for (const wrong of [
    { ban: 2 },
    { continueExceeding: true },
    { exponentialBackoff: true },
    { timeWindow: () => 1 },
  ])
    await rejects(() => new Local({}).child(wrong), 'invalid-config', ...Object.keys(wrong));
  await rejects(new Promise((_, reject) => new Local({}).decr('k', reject)), 'invalid-config');
  const nest = new ThrottlerStore(store, { local: true });
  for (const isBlocked of [false, true])
    expect(await nest.increment('k', 5_000, 1, 5_000)).toMatchObject({
      isBlocked,
      timeToExpire: 5,
    });
  await rejects(nest.increment('k', 5_000, 1, 9_000), 'invalid-config', 'blockDuration');
  await rejects(nest.increment('k', 5_000), 'invalid-config', 'throttler 5');
  await rejects(
    Promise.all(numbers(70).map((at) => nest.increment('k', at + 1, 1))),
    'invalid-config',
    'window lengths',
  );
});
