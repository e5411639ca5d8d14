/** Tenants through the public API. `tenant-model.ci.test.ts` combines their rules at random. */
import { describe, expect, it } from 'vitest';
import { featuresOf } from '../../../src/base/features.ts';
import { json, machine, type QueueOptions } from '../../../src/store.ts';
import { fail, forever, losingReply, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

const perSecond = (points: number) => ({ points, perMs: 1_000 });
const withTenants = (tenants: QueueOptions['tenants'] = {}, more: QueueOptions = {}) =>
  rig('native', { tenants, ...more });
const itemsOf = (tenant: string | null, count: number, group?: string) =>
  numbers(count).map((at) => ({
    value: `${tenant}${group ?? ''}${at}`,
    tenant,
    ...(group && { group }),
  }));
const acme = { tenant: 'acme' };

describe('turns', () => {
  it('go to tenants, then to their groups, and items without a tenant share one', async () => {
    const t = withTenants();
    await t.queue.pushMany([
      ...itemsOf(null, 2, 'u'),
      ...itemsOf(null, 1, 'v'),
      ...itemsOf('a', 2, 'x'),
      ...itemsOf('a', 1, 'y'),
      ...itemsOf('b', 2),
      { value: 'urgent', tenant: 'b', priority: -1 },
    ]);
    void t.queue.work((value) => void t.seen.push(value));
    await t.pass(10);
    expect(t.seen.join(' ')).toBe('urgent nullu0 ax0 b0 nullv0 ay0 b1 nullu1 ax1');
  });

  it('a handler, get() and failed() see the tenant and the group as they were pushed', async () => {
    const t = withTenants({}, { attempts: 1 });
    const labels = { tenant: 'ä/%', group: 'https://x/é' };
    const id = await t.queue.push(1, labels);
    await t.queue.push(2, { tenant: null });
    void t.queue.work((_, { tenant, group }) => t.seen.push({ tenant, group }) && fail());
    await t.pass(10);
    expect(t.seen).toEqual(expect.arrayContaining([labels, {}]));
    expect(await t.queue.get(id)).toMatchObject(labels);
    expect((await all(t.queue.failed())).map(({ tenant }) => tenant)).toContain('ä/%');
    expect(await all(t.queue.tenant('ä/%').list('failed'))).toMatchObject([{ id }]);
  });

  it("a tenant's group waits for older items without a tenant, also in their backoff, but not for newer ones", async () => {
    const t = rig('native', { groupConcurrency: 1, retryMs: 500 });
    await t.queue.push('old', { group: 'g' });
    void t.queue.work(
      (value, { attempt }) =>
        t.seen.push(value) &&
        (value === 'newer' ? forever() : value === 'old' && attempt === 1 && fail()),
      { concurrency: 500 },
    );
    await t.pass(10);
    await t.queue.pushMany(numbers(300).map((at) => ({ value: 0, tenant: `t${at}`, group: 'g' })));
    await t.queue.push('newer', { group: 'g' });
    await t.pass(100);
    expect(t.seen).toEqual(['old']);
    await t.pass(500);
    expect([t.seen[1], t.seen.length]).toEqual(['old', 303]);
  });
});

describe('limits', () => {
  it('a throttled tenant costs one start per job, and holds up no other', async () => {
    const t = withTenants({ rateLimit: perSecond(10) });
    await t.queue.pushMany(itemsOf('big', 100));
    void t.queue.work((_, run) => void t.seen.push([run.tenant, t.now()]), { concurrency: 20 });
    await t.pass(500);
    const claims = t.sent('claim');
    await t.pass(400);
    expect(t.sent('claim')).toBe(claims);
    await t.queue.push(0, acme);
    await t.pass(1);
    expect(t.seen.slice(10)).toEqual([['acme', 900]]);
    expect(await t.queue.tenant('big').get()).toMatchObject({ size: 90, heldBy: 'rateLimit' });
    await t.pass(8_200);
    expect(t.seen.length).toBe(101);
  });

  it('limit a tenant that pushes one job at a time, which then takes no space', async () => {
    const t = withTenants({ rateLimit: perSecond(1) }, { keepCompleted: { count: 0 } });
    void t.queue.work(() => void t.seen.push(t.now()));
    for (const _ of numbers(3)) await t.within(5_000, t.queue.result(await t.queue.push(0, acme)));
    await t.pass(60_000);
    expect(Number(t.seen[2]) - Number(t.seen[0])).toBeGreaterThanOrEqual(2_000);
    expect(t.records()).toEqual(['#queue/q', '#queues']);
  });

  it('an override applies to the next start, keeps the others, and null restores the default', async () => {
    const t = withTenants({ concurrency: 1 });
    const tenant = t.queue.tenant('acme');
    await t.queue.pushMany(itemsOf('acme', 9));
    void t.queue.work(() => t.seen.push(0) && forever(), { concurrency: 9 });
    await tenant.set({ concurrency: 3, sizeMax: Infinity });
    await t.pass(1);
    expect(t.seen.length).toBe(3);
    await tenant.set({ concurrency: null });
    const { limits, overrides } = await tenant.get();
    expect([limits, overrides]).toEqual([
      { concurrency: 1, sizeMax: Infinity },
      { sizeMax: Infinity },
    ]);
    await rejects(tenant.set({ concurrency: 0 }), 'invalid-config', 'concurrency');
    await rejects(tenant.set({ size: 1 } as never), 'invalid-config', 'size');
  });

  it('a changed default applies at once to more tenants than one entry refreshes', async () => {
    const t = withTenants({ concurrency: 3 });
    await t.queue.pushMany(numbers(300).flatMap((at) => itemsOf(`t${at}`, 3)));
    void t.queue.work(() => t.seen.push(0) && forever(), { concurrency: 300 });
    await t.pass(10);
    const work = (concurrency: number) =>
      void t.other
        .queue('q', json(), { tenants: { concurrency } })
        .work(() => t.seen.push(0) && forever(), { concurrency: 900 });
    work(1);
    await t.pass(10);
    expect(t.seen.length).toBe(300);
    work(2);
    await t.pass(10);
    expect(t.seen.length).toBe(600);
  });

  it('apply to items that waited for newer code', async () => {
    const t = withTenants({ concurrency: 1 }, { version: 2 });
    await t.queue.pushMany([...itemsOf('a', 3), ...itemsOf('b', 3)]);
    void t.remote.work(fail);
    await t.pass(10);
    expect((await t.store.queues())[0]!.awaitingCode).toBe(6);
    void t.queue.work((value) => t.seen.push(value) && t.sleep(100), { concurrency: 9 });
    await t.pass(150);
    expect(t.seen).toEqual(['a0', 'b0', 'a1', 'b1']);
  });

  it('a pause restarts the time that an item may wait for newer code', async () => {
    const t = withTenants({}, { version: 2, versionTimeoutMs: 1_000 });
    const id = await t.queue.push(0, acme);
    void t.remote.work(fail);
    await t.pass(10);
    await t.queue.tenant('acme').pause({ forMs: 5_000 });
    await t.pass(5_500);
    expect((await t.queue.get(id))!.state).toBe('waiting');
    await t.pass(1_000);
    expect((await t.queue.get(id))!.state).toBe('failed');
  });
});

describe('sizeMax', () => {
  it('rejects a whole write, names the tenant, and lets pushes pass that add nothing', async () => {
    const t = withTenants({ sizeMax: 2 });
    const tenant = 'a/b';
    await t.queue.push(0, { tenant, id: 'x' });
    const error = await rejects(
      t.queue.pushMany([...itemsOf('c', 1), ...itemsOf(tenant, 2)]),
      'tenant-full',
    );
    expect(error.details).toEqual({ queue: 'q', tenant, size: 1, sizeMax: 2 });
    await t.queue.pushMany(numbers(2).map((value) => ({ value, tenant, id: 'y' })));
    await t.queue.push(1, { tenant, id: 'x' });
    await t.queue.push(1, { tenant, id: 'x', ifExists: 'replace' });
    const writing = t.store.transaction((txn) => {
      txn.put('k', 'v');
      txn.push(t.queue, 0, { tenant });
    });
    await rejects(writing, 'tenant-full');
    expect([await t.store.get('k'), await t.queue.size()]).toEqual([undefined, 2]);
  });

  it('rejects the command of a machine, even if that shrinks it', async () => {
    const t = withTenants({ sizeMax: 1 });
    await t.queue.push(0, acme);
    const definition = machine({
      state: { text: '' },
      commands: {
        fill(state) {
          state.text = 'x'.repeat(1_000);
        },
        send(state, _: null, { writes }) {
          state.text = '';
          writes.push(t.queue, 0, acme);
        },
      },
    });
    const { commands } = await t.store.machine('m', definition);
    await commands.fill();
    await rejects(commands.send(null), 'tenant-full');
  });

  it("lets a handler's writes, children and schedules pass", async () => {
    const t = withTenants({ sizeMax: 1 });
    const flow = t.store.workflow('w');
    await t.queue.push('first', acme);
    await t.queue.schedules.put('s', 'scheduled', { everyMs: 1_000, limit: 1, ...acme });
    await t.queue.tenant('acme').pause();
    void t.queue.work(fail);
    void flow.work(async (value, run) => {
      if (value === 'parent') await run.invoke('child', t.queue, 'child', acme);
      run.writes.push(t.queue, 'written', acme);
    });
    await flow.pushMany([{ value: 'parent' }, { value: 'writer' }]);
    await t.pass(2_000);
    const values = (await all(t.queue.tenant('acme').list('waiting'))).map(({ value }) => value);
    expect(values.sort()).toEqual(['child', 'first', 'scheduled', 'written']);
  });

  it('lets sendOrStart() send, but start no run', async () => {
    const flow = rig().store.workflow('w', json(), { tenants: { sizeMax: 1 } });
    const send = (id: string) => flow.sendOrStart(id, 'e', 1, { start: 0, ...acme });
    expect([await send('a'), await send('a')]).toEqual(['started', 'sent']);
    await rejects(send('b'), 'tenant-full');
  });
});

describe('the option `tenants`', () => {
  it('makes every push name a tenant, but stored schedules go on', async () => {
    const t = withTenants();
    await t.remote.schedules.put('old', 1, { everyMs: 1_000 });
    const calls = [
      () => t.queue.push(1),
      () => t.queue.push(1, { tenant: undefined as never }),
      () => t.queue.pushMany([{ value: 1 }]),
      () => t.store.transaction((txn) => txn.push(t.queue, 1)),
      () => t.queue.schedules.put('new', 1, { everyMs: 1_000 }),
    ];
    for (const call of calls) await rejects(call, 'invalid-config', '`tenant`');
    for (const name of [undefined, null, ''])
      await rejects(() => t.queue.tenant(name as string), 'invalid-name');
    void t.queue.work((value) => void t.seen.push(value));
    await t.pass(1_500);
    expect(t.seen).toEqual([1]);
  });

  it.each(['etcd', 'the previous level'])('says what it needs on %s', async (where) => {
    const t = rig(where === 'etcd' ? 'optimistic' : 'native', { tenants: {} });
    if (where !== 'etcd')
      t.cluster.memory.features = new Set(featuresOf((release) => release !== 'release-0.10'));
    const tenant = t.remote.tenant('acme');
    const calls = [
      () => t.queue.push(1, acme),
      () => t.queue.work(fail),
      () => t.remote.push(1, acme),
      () => t.remote.push(1, { id: 'a', ifExists: 'replace', delayMaxMs: 1 }),
      () => t.remote.schedules.put('s', 1, { everyMs: 1_000, ...acme }),
      () => tenant.get(),
      () => tenant.pause(),
      () => tenant.purge(),
      () => all(tenant.list('failed')),
    ];
    for (const call of calls) await rejects(call, 'native-store-required');
  });
});

describe('ids', () => {
  it.each(['ignore', 'replace', 'replace-finished', 'throw'] as const)(
    "a push of another tenant's id throws with ifExists: '%s'",
    async (ifExists) => {
      const t = withTenants();
      await t.queue.push('mine', { id: 'x', ...acme });
      for (const tenant of ['other', null])
        await rejects(t.queue.push(0, { id: 'x', tenant, ifExists }), 'item-exists');
      await t.queue.cancel('x');
      await rejects(t.queue.push(0, { id: 'x', tenant: 'other', ifExists }), 'item-exists');
      const both = ['a', 'b'].map((tenant) => ({ value: 0, id: 'y', tenant, ifExists }));
      await rejects(t.queue.pushMany(both), 'item-exists');
    },
  );

  it('a successor holds the id of an item without a tenant', async () => {
    const t = withTenants();
    await t.queue.push(0, { id: 'x', tenant: null });
    void t.queue.work((_, run) => t.seen.push(run.tenant) && t.sleep(100));
    await t.pass(1);
    await t.queue.push(1, { id: 'x', ifExists: 'replace', ...acme });
    await rejects(t.queue.push(2, { id: 'x', ifExists: 'replace', tenant: 'b' }), 'item-exists');
    await t.pass(200);
    expect(t.seen).toEqual([undefined, 'acme']);
  });

  it('so does an id that outlasts its item', async () => {
    const t = withTenants();
    const tenant = t.queue.tenant('acme');
    await t.queue.push(0, { id: 'x', ...acme });
    // Together, they exceed the default retention's bytes.
    for (const _ of numbers(34)) await t.queue.push('r'.repeat(1_000_000), acme);
    void t.queue.work(() => {});
    await t.pass(100);
    expect([await t.queue.get('x'), (await tenant.get()).size]).toEqual([undefined, 0]);
    await rejects(t.queue.push(0, { id: 'x', tenant: 'b' }), 'item-exists');
  });

  it("a workflow gets neither the result nor the inbox of another tenant's run", async () => {
    const t = rig();
    const [children, parents] = [t.store.workflow('c'), t.store.workflow('p')];
    await children.push(0, { id: 'x', ...acme });
    await rejects(children.sendOrStart('x', 'e', 1, { start: 0, tenant: 'b' }), 'item-exists');
    void parents.work((_, run) => run.invoke('c', children, 0, { id: 'x', tenant: 'b' }));
    const id = await parents.push(0);
    await t.pass(100);
    expect(await parents.get(id)).toMatchObject({ state: 'failed', code: 'item-exists' });
  });

  it('continueAsNew() keeps the tenant', async () => {
    const t = rig();
    const flow = t.store.workflow<number>('w', json(), { tenants: {} });
    void flow.work((value, run) => (value < 2 ? run.continueAsNew(value + 1) : run.tenant));
    expect(await t.within(100, flow.result(await flow.push(0, acme)))).toBe('acme');
  });
});

describe('pause() and purge()', () => {
  it('a pause may precede the first job, and a timed one shortens no other', async () => {
    const t = withTenants();
    const tenant = t.queue.tenant('acme');
    await tenant.pause({ forMs: 1_000 });
    await tenant.pause({ forMs: 10 });
    await t.queue.push(0, acme);
    void t.queue.work(() => void t.seen.push(t.now()));
    await t.pass(2_000);
    await tenant.pause();
    await tenant.pause({ forMs: 10 });
    await t.queue.push(0, acme);
    await t.pass(2_000);
    expect(await tenant.get()).toMatchObject({ paused: true, heldUntil: undefined, size: 1 });
    await tenant.resume();
    await t.pass(1);
    expect(t.seen).toEqual([1_000, 4_000]);
  });

  it('a queue that only had a pause leaves no record', async () => {
    const t = rig();
    await t.queue.tenant('acme').pause({ forMs: 10 });
    await t.pass(2_000);
    expect(t.records()).toEqual([]);
  });

  it('purge() cancels every unfinished item and starts none, through a lost reply', async () => {
    const t = withTenants({ concurrency: 2 }, { keepCompleted: { count: 0 } });
    await t.queue.pushMany([
      ...itemsOf('acme', 400),
      ...itemsOf('acme', 300).map((item) => ({ ...item, delayMs: 50 })),
      { value: 0, tenant: 'b', delayMs: 1e9 },
    ]);
    void t.queue.work((value) => t.seen.push(value) && forever(), { concurrency: 9 });
    await t.pass(1);
    t.inject('tenant-purge', (send) => losingReply(send).finally(() => t.sleep(100)));
    const purging = t.queue.tenant('acme').purge();
    await t.pass(10);
    await t.remote.push('later', acme);
    expect(await t.within(5_000, purging)).toBe(700);
    await t.pass(10);
    expect([t.seen.slice(2), await t.queue.size()]).toEqual([['later'], 2]);
  });
});

describe('the oldest age', () => {
  const ageOf = async (t: ReturnType<typeof rig>) => (await t.store.queues())[0]!.oldestAgeMs;

  it("leaves out a paused tenant's items, however many come first", async () => {
    const t = withTenants();
    await t.queue.tenant('acme').pause();
    await t.queue.pushMany(itemsOf('acme', 200));
    await t.pass(5_000);
    expect(await t.store.queues()).toMatchObject([{ oldestAgeMs: 0, heldTenants: 1 }]);
    const metrics = await t.store.metrics();
    expect(metrics).toContain('quorate_queue_held_tenants{queue="q"} 1');
    expect(metrics).not.toContain('acme');
    await t.queue.push(0, { tenant: 'b' });
    await t.pass(300);
    expect(await ageOf(t)).toBe(300);
    await t.queue.tenant('acme').resume();
    expect(await ageOf(t)).toBe(5_300);
  });

  it('counts a throttled tenant from when its limit let go', async () => {
    const t = withTenants({ rateLimit: perSecond(1) });
    await t.queue.pushMany(itemsOf('acme', 9));
    void t.queue.work(forever);
    await t.pass(900);
    expect(await ageOf(t)).toBe(0);
    await t.pass(400);
    expect(await ageOf(t)).toBe(300);
  });

  it.each([null, 'acme'])("leaves out what a group's backoff holds (tenant %s)", async (tenant) => {
    const t = rig('native', { groupConcurrency: 1, retryMs: 60_000 });
    await t.queue.pushMany(itemsOf(tenant, 100, 'dead'));
    void t.queue.work((_, run) => (run.group === 'dead' ? fail() : forever()));
    await t.pass(5_000);
    expect(await ageOf(t)).toBe(0);
    await t.queue.pushMany(itemsOf(tenant, 2, 'slow'));
    await t.pass(700);
    expect(await ageOf(t)).toBe(700);
  });
});
