/** Commands that handlers call: how long their idempotency keys last, and a full store. */
import { describe, expect, it } from 'vitest';
import { json, PermanentError, type Store } from '../../../src/store.ts';
import { bank, bankRig, dayMs, minuteMs, outcomesOf, storedKeys } from '../support/machine-rig.ts';
import { fail, numbers, rejects, rig } from '../support/rig.ts';

/** The machines and workers are closed meanwhile, because their timers would make the days slow. */
async function passClosed(t: ReturnType<typeof rig>, durationMs: number, ...more: Store[]) {
  for (const store of [t.store, t.other, ...more]) t.cluster.crash(store);
  await t.pass(durationMs);
}
const keysIn = (t: ReturnType<typeof rig>) => storedKeys(t.cluster, 'result');

describe('a key that running work uses', () => {
  it('outlasts a dead letter, and then lasts ten minutes from the success', async () => {
    const t = await bankRig();
    void t.queue.work(async (_, { id }) => {
      await t.a.commands.add(undefined, { idempotencyKey: `refund:${id}` });
      await t.a.commands.add(undefined, { idempotencyKey: 'other' });
      await outcomesOf([t.a.commands.withdraw(['ada', 1], { idempotencyKey: id })]);
      throw new PermanentError('down');
    });
    await t.within(1_000, t.queue.push(1, { id: 'job' }));
    await passClosed(t, 29 * dayMs);
    expect(keysIn(t)).toEqual(['add/other', 'add/refund:job']);
    const store = t.cluster.open();
    const { commands } = await store.machine('bank', bank);
    void store
      .queue('q')
      .work((_, { id }) => commands.add(undefined, { idempotencyKey: `refund:${id}` }));
    await t.within(1_000, store.queue('q').retry('job'));
    expect(await store.queue('q').result('job')).toBe(1);
    await passClosed(t, 9 * minuteMs, store);
    expect(keysIn(t)).toHaveLength(2);
    await t.pass(2 * minuteMs);
    expect([...keysIn(t), ...storedKeys(t.cluster, 'call')]).toEqual([]);
  });

  it('lasts 30 days if the work never succeeds, or as long as the caller says', async () => {
    const t = await bankRig();
    void t.queue.work(async (_, { id }) => {
      await t.a.commands.add(undefined, { idempotencyKey: id });
      await t.a.commands.add(undefined, { idempotencyKey: `${id}-short`, idempotencyTtlMs: 5_000 });
      await t.a.commands.add(undefined, {
        idempotencyKey: `${id}-long`,
        idempotencyTtlMs: 40 * dayMs,
      });
      if (id === 'a') throw new PermanentError('down');
    });
    for (const id of 'ab') await t.within(1_000, t.queue.push(1, { id }));
    await passClosed(t, 30 * dayMs - minuteMs);
    expect(keysIn(t)).toEqual(['add/a', 'add/a-long', 'add/b-long']);
    await t.pass(2 * minuteMs);
    expect(keysIn(t)).toEqual(['add/a-long', 'add/b-long']);
    await t.pass(10 * dayMs);
    expect([...keysIn(t), ...storedKeys(t.cluster, 'call')]).toEqual([]);
  });

  it("ends with its step's run, also on another instance", async () => {
    const t = await bankRig();
    const work = (store: Store, { commands }: typeof t.a) =>
      store.workflow('w').work(async (_, run) => {
        await run.step('pay', async ({ id }) => {
          await commands.add(undefined, { idempotencyKey: id });
          await commands.add(undefined, { idempotencyKey: `run-${run.id}` });
        });
        await run.sleep('wait', 15 * minuteMs);
      });
    void work(t.store, t.a);
    await t.within(1_000, t.store.workflow('w').push(1, { id: 'x' }));
    expect(keysIn(t)).toHaveLength(2);
    await t.within(1_000, t.store.close());
    void work(t.other, t.b);
    await t.pass(11 * minuteMs);
    expect(keysIn(t)).toHaveLength(2);
    await t.pass(5 * minuteMs);
    await passClosed(t, 10 * minuteMs);
    expect(keysIn(t)).toEqual([]);
  });

  it.each([{ keys: 'same' as const }, {}])(
    'outlasts its step, which a retry with %o repeats',
    async (options) => {
      const t = await bankRig();
      const work = (store: Store, { commands }: typeof t.a, ship: () => void) =>
        store.workflow('w').work(async (_, run) => {
          await run.step('pay', ({ id }) => commands.add(undefined, { idempotencyKey: id }));
          await run.step('ship', ship, { attempts: 1 });
        });
      void work(t.store, t.a, fail);
      // The step's id has this one in its escaped form.
      await t.within(1_000, t.store.workflow('w').push(1, { id: 'a/b' }));
      await passClosed(t, 7 * dayMs);
      const store = t.cluster.open();
      const again = await store.machine('bank', bank);
      void work(store, again, () => {});
      await t.within(1_000, store.workflow('w').retry('a/b', { from: 'pay', ...options }));
      expect(await store.workflow('w').get('a/b')).toMatchObject({ state: 'completed' });
      expect(await again.queries.count()).toBe(1);
      await passClosed(t, 11 * minuteMs, store);
      expect(keysIn(t)).toEqual([]);
    },
  );

  it.each([
    [
      'scheduled run',
      (store: Store, work: () => Promise<unknown>) => {
        store.schedule('s', '* * * * *', work, { attempts: 1 });
      },
    ],
    ['once()', (store: Store, work: () => Promise<unknown>) => store.once('o', work)],
  ])('is held by a %s until it has succeeded', async (_, start) => {
    for (const fails of [true, false]) {
      const t = await bankRig();
      const add = () => t.a.commands.add(undefined, { idempotencyKey: 'report' });
      void outcomesOf([Promise.resolve(start(t.store, () => (fails ? add().then(fail) : add())))]);
      await t.pass(minuteMs + 5_000);
      expect(keysIn(t)).toEqual(['add/report']);
      await passClosed(t, dayMs);
      expect(keysIn(t)).toEqual(fails ? ['add/report'] : []);
    }
  });

  it('is held for the rest of a failed Promise.all(), but not for a loop that the job has left', async () => {
    const t = await bankRig();
    const addAfter = (delayMs: number, idempotencyKey: string) =>
      t.sleep(delayMs).then(() => t.a.commands.add(undefined, { idempotencyKey }));
    void t.queue.work(() => {
      void addAfter(11 * minuteMs, 'later');
      return Promise.all([addAfter(5_000, 'refund'), Promise.reject(new PermanentError('down'))]);
    });
    await t.within(1_000, t.queue.push(1));
    await t.pass(12 * minuteMs);
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/refund']);
  });

  it('is held by a job that calls the command inside once()', async () => {
    const t = await bankRig();
    void t.queue.work((_, { id }) => {
      const add = () => t.a.commands.add(undefined, { idempotencyKey: id }).then(fail);
      const failForGood = () => Promise.reject(new PermanentError('down'));
      return t.store.once('outer', () => t.store.once('inner', add)).catch(failForGood);
    });
    await t.within(1_000, t.queue.push(1, { id: 'job' }));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/job']);
  });

  it("is held by a job that began before the machine, even if it contains another's id", async () => {
    const t = rig();
    const opened = t.sleep(500).then(() => t.store.machine('bank', bank));
    void t.queue.work(
      async (_, { id }) => {
        const { commands } = await opened;
        if (id === '12') return t.sleep(100);
        await commands.add(undefined, { idempotencyKey: `${id}:user12` });
        throw new PermanentError('down');
      },
      { concurrency: 2 },
    );
    await t.within(1_000, Promise.all(['7', '12'].map((id) => t.queue.push(1, { id }))));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/7:user12']);
  });

  it('is held by a job that opens the machine after it has timed out', async () => {
    const t = rig();
    const queue = t.store.queue('slow', json(), { attempts: 1, visibilityMs: 1_000 });
    void queue.work(async (_, { id }) => {
      await t.sleep(2_000);
      await (await t.store.machine('bank', bank)).commands.add(undefined, { idempotencyKey: id });
    });
    await t.within(3_000, queue.push(1, { id: 'job' }));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/job']);
  });

  it.each(['abandoned', 'left by its worker'])(
    'is held by a job that opens the machine after it was %s, until it returns',
    async (how) => {
      const t = rig();
      const queue = t.store.queue('slow', json(), { attempts: 1, visibilityMs: 1_000 });
      const stop = new AbortController();
      const handler = async (_: unknown, { id }: { id: string }) => {
        if (how !== 'abandoned') stop.abort();
        await t.sleep(5_000);
        const { commands } = await t.store.machine('bank', bank);
        await commands.add(undefined, { idempotencyKey: id });
      };
      const abandonAfterMs = how === 'abandoned' ? 100 : 60_000;
      void queue.work(handler, { abandonAfterMs, signal: stop.signal, drainMs: 0 });
      await t.within(6_000, queue.push(1, { id: 'job' }));
      const { commands } = await t.store.machine('bank', bank);
      await commands.add(undefined, { idempotencyKey: 'job:late' });
      expect(keysIn(t)).toEqual(['add/job', 'add/job:late']);
      await passClosed(t, dayMs);
      expect(keysIn(t)).toEqual(['add/job']);
    },
  );

  it('is held by a job or step whose call a pool makes, outside its async context', async () => {
    const t = await bankRig();
    const keys = ['request-17'];
    const add = (key: string) => {
      keys.push(key);
      return pool.then(() => Promise.reject(new PermanentError('down')));
    };
    const pool = t
      .sleep(500)
      .then(() =>
        Promise.all(keys.map((key) => t.a.commands.add(undefined, { idempotencyKey: key }))),
      );
    void t.queue.work((_, { id }) => add(`${id}:ada`));
    void t.store.workflow('w').work((_, run) => run.step('pay', ({ id }) => add(id)));
    await t.queue.push(1, { id: '7' });
    await t.within(1_000, t.store.workflow('w').push(1, { id: 'a/b' }));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/7:ada', expect.stringMatching(/^add\/w\/.*\/pay\//)]);
  });

  it('is held by a repeat, until every job that uses it has succeeded', async () => {
    const t = await bankRig();
    const add = () => t.a.commands.add(undefined, { idempotencyKey: 'order-1' });
    await add();
    void t.store.queue('failing', json(), { attempts: 1 }).work(() => add().then(fail));
    void t.queue.work(add);
    for (const name of ['failing', 'q'])
      await t.within(1_000, t.store.queue(name).push(1, { id: 'order-1' }));
    expect(await t.a.queries.count()).toBe(1);
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/order-1']);
  });

  it('is held and shortened if the job opens and closes the machine itself', async () => {
    const t = rig();
    void t.queue.work(async (_, { id }) => {
      for (const name of ['one', 'two']) {
        const own = await t.store.machine(name, bank);
        await own.commands.add(undefined, { idempotencyKey: id });
        await own.close();
      }
      if (id === 'failing') throw new PermanentError('down');
    });
    for (const id of ['failing', 'sound']) await t.within(1_000, t.queue.push(1, { id }));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/failing', 'add/failing']);
  });

  it('is held by a hook that is retried', async () => {
    const t = await bankRig();
    void t.queue.work(() => Promise.reject(new PermanentError('down')), {
      onFailed: ({ id }) => t.a.commands.add(undefined, { idempotencyKey: id }).then(fail),
    });
    await t.within(1_000, t.queue.push(1, { id: 'job' }));
    await passClosed(t, dayMs);
    expect(keysIn(t)).toEqual(['add/job']);
  });

  it('is shortened with a thousand others before close() ends, also in a full store', async () => {
    const t = await bankRig();
    void t.queue.work(async (_, { id }) => {
      await Promise.all(
        numbers(1_000).map((at) => t.a.commands.add(undefined, { idempotencyKey: `${id}:${at}` })),
      );
      t.cluster.setFull(true);
      void t.store.close({ drainMs: 1_000 });
    });
    await t.within(2_000, t.queue.push(1));
    expect(keysIn(t)).toHaveLength(1_000);
    await passClosed(t, 11 * minuteMs);
    expect(keysIn(t)).toEqual([]);
  });

  it('does not revive a machine that is deleted while the key is being shortened', async () => {
    const t = await bankRig();
    void t.queue.work(async (_, { id }) => {
      await t.a.commands.add(undefined, { idempotencyKey: id });
      t.inject('write', (send) => t.other.deleteMachine('bank').then(send));
    });
    await t.within(5_000, t.queue.push(1));
    expect(storedKeys(t.cluster)).toEqual([]);
  });
});

it('a command without a key fails a workflow only if a resume could repeat it', async () => {
  const t = await bankRig();
  const flow = t.store.workflow<string>('w');
  void t.queue.work((_, run) => t.a.commands.clear().then(() => run.sleep('pause', 10)));
  void flow.work(async (when, run) => {
    await t.store.machine('another', bank);
    await run.step('s', () => t.a.commands.forget(1));
    await t.store.once('o', () => t.a.commands.fill([0, 1]));
    await t.a.commands.note([1, 1], { idempotencyKey: run.id });
    if (when === 'last') await run.sleep('pause', 10);
    await t.a.commands.add();
    if (when === 'early') await run.sleep('pause', 10);
  });
  await t.within(1_000, t.queue.result(await t.queue.push(1)));
  await t.within(1_000, flow.result(await flow.push('last')));
  const early = flow.result(await flow.push('early'));
  await rejects(t.within(60_000, early), 'item-failed', 'the command add outside a step');
  expect(await t.a.queries.count()).toBe(2);
});

it('rejects an invalid idempotencyTtlMs, and one without a key', async () => {
  const { a } = await bankRig();
  for (const idempotencyTtlMs of [0, Number.POSITIVE_INFINITY, '5s' as never])
    await rejects(
      a.commands.add(undefined, { idempotencyKey: 'k', idempotencyTtlMs }),
      'invalid-config',
    );
  await rejects(
    a.commands.add(undefined, { idempotencyTtlMs: 5 }),
    'invalid-config',
    'idempotencyKey',
  );
});

it("lets a running handler's command use the margin of a full store, and no other", async () => {
  const t = await bankRig();
  const add = async (name: string) =>
    void t.seen.push([name, ...(await outcomesOf([t.a.commands.add().then(() => 'ok')]))]);
  await t.queue.push(1);
  await t.store.workflow('w').push(1);
  t.store.schedule('s', '* * * * *', () => t.sleep(5_000).then(() => add('schedule')));
  await t.pass(minuteMs + 1_000);
  const outside = t.sleep(10).then(() => add('request'));
  void t.queue.work(async () => {
    await t.sleep(10);
    await Promise.all([add('job'), outside]);
    void t.sleep(1_000).then(() => add('late'));
  });
  void t.store
    .workflow('w')
    .work((_, run) => run.step('s', () => t.sleep(10).then(() => add('step'))));
  void t.store.once('o', () => t.sleep(10).then(() => add('once')));
  await t.pass(5);
  t.cluster.setFull(true);
  await t.pass(10_000);
  expect(Object.fromEntries(t.seen as [])).toEqual({
    ...{ job: 'ok', step: 'ok', once: 'ok', schedule: 'ok' },
    ...{ request: 'no-space', late: 'no-space' },
  });
});
