/** Moving, paging and purging items, and a worker's live concurrency. */
import { describe, expect, it } from 'vitest';
import { allFeatures } from '../../../src/base/features.ts';
import { json } from '../../../src/store.ts';
import { fail, forever, items, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

describe('reschedule()', () => {
  it('moves an item any number of times, and keeps its options and waiting callers', async () => {
    const t = rig();
    const id = await t.queue.push('x', { priority: 2, name: 'n', attempts: 3 });
    const result = t.remote.result(id);
    const before = await t.queue.get(id);
    expect(await t.queue.reschedule(id, { delayMs: 1_000 })).toBe(true);
    void t.queue.work(t.now);
    await t.pass(500);
    expect(await t.queue.reschedule(id, { runAt: t.store.now().getTime() + 2_000 })).toBe(true);
    const dueAt = new Date(before!.pushedAt!.getTime() + 2_500);
    expect(await t.queue.get(id)).toEqual({ ...before, state: 'delayed', dueAt });
    expect(await t.within(5_000, result)).toBe(2_500);
  });

  it('with no delay wakes a delayed item, and leaves a waiting one in its place', async () => {
    const t = rig();
    await t.queue.push(0, { id: 'late', delayMs: 60_000 });
    const ids = await t.queue.pushMany(items(2));
    for (const id of ['late', ids[0]!]) await t.queue.reschedule(id, { delayMs: 0 });
    void t.queue.work((_, { id }) => void t.seen.push(id));
    await t.pass(120_000);
    expect(t.seen).toEqual([...ids, 'late']);
  });

  it('moves a backoff, which keeps its attempts and blocks its ordered group', async () => {
    const t = rig('native', { groupConcurrency: 1, retryMs: 1_000 });
    void t.queue.work((_, { id, attempt }) => {
      t.seen.push([id, attempt, t.now()]);
      return id === 'a' && attempt === 1 && fail();
    });
    for (const id of ['a', 'b']) await t.queue.push(0, { id, group: 'g' });
    await t.pass(100);
    expect(await t.queue.reschedule('a', { delayMs: 5_000 })).toBe(true);
    await t.pass(10_000);
    expect(t.seen).toEqual([
      ['a', 1, 0],
      ['a', 2, 5_100],
      ['b', 1, 5_100],
    ]);
  });

  it('moves an item that was running in a crash', async () => {
    const t = rig('native', { groupConcurrency: 1 });
    for (const id of ['a', 'b']) await t.queue.push(0, { id, group: 'g' });
    void t.queue.work(forever);
    await t.pass(10);
    t.cluster.crash(t.store);
    await t.pass(9_990);
    expect(await t.remote.reschedule('a', { delayMs: 5_000 })).toBe(true);
    void t.remote.work((_, { id, attempt }) => void t.seen.push([id, attempt, t.now() >= 15_000]));
    await t.pass(10_000);
    expect(t.seen).toEqual([
      ['a', 2, true],
      ['b', 1, true],
    ]);
  });

  it('is false for an item that is unknown, finished, running, sleeping, between steps or too new', async () => {
    const t = rig();
    const flow = t.store.workflow<string>('w');
    void flow.work(
      (kind, run) => {
        if (kind === 'sleeping' || kind === 'woken')
          return run.sleep('s', kind === 'woken' ? 200 : 9_000);
        return run.step('s', { backoff: fail, running: forever }[kind] ?? (() => {}));
      },
      { concurrency: 9 },
    );
    const kinds = ['finished', 'running', 'sleeping', 'backoff', 'woken'];
    for (const id of kinds) await flow.push(id, { id });
    await t.other.workflow('w', json(), { version: 2 }).push('', { id: 'newer' });
    await t.pass(100);
    await flow.pause();
    await t.pass(200);
    for (const id of [...kinds, 'newer', 'unknown', ''])
      expect(await flow.reschedule(id, { delayMs: 1 }), id).toBe(false);
  });

  it.each([1, 300])(
    'ends the backoffs of %i steps, and keeps their attempts and a sleep',
    async (count) => {
      const t = rig();
      const flow = t.store.workflow('w', json(), { attempts: 3, retryMs: 3_600_000 });
      const attempts: number[] = [];
      const send = ({ attempt }: { attempt: number }) =>
        attempts.push(attempt) && attempt < 3 && fail();
      void flow.work((_, run) =>
        Promise.all([
          run.sleep('day', 86_400_000),
          ...numbers(count).map((at) => run.step(`s${at}`, send)),
        ]),
      );
      await flow.push(0, { id: 'a' });
      for (const attempt of [1, 2, 3]) {
        await t.pass(5_000);
        expect(attempts.splice(0)).toEqual(Array(count).fill(attempt));
        expect(await flow.reschedule('a', { delayMs: 0 })).toBe(attempt < 3);
      }
      expect(await flow.get('a')).toMatchObject({ state: 'sleeping' });
    },
  );

  it("leaves a step's backoff alone before the level of release 0.10", async () => {
    const t = rig();
    t.cluster.memory.features = new Set([...allFeatures].filter((name) => name !== 'release-0.10'));
    const flow = t.store.workflow('w', json(), { retryMs: 3_600_000 });
    void flow.work((_, run) => run.step('s', fail));
    await flow.push(0, { id: 'a' });
    await t.pass(5_000);
    expect(await flow.reschedule('a', { delayMs: 0 })).toBe(false);
    expect(await flow.get('a')).toMatchObject({ state: 'delayed' });
  });

  it('needs a time', async () => {
    const t = rig();
    const id = await t.queue.push(0);
    await rejects(t.queue.reschedule(id, {}), 'invalid-config', 'delayMs');
    await rejects(t.queue.reschedule(id, { delayMs: -1 }), 'invalid-config', 'delayMs');
    await rejects(t.queue.reschedule(id, { delay: 1 } as never), 'invalid-config', 'delay');
    t.cluster.memory.features = allFeatures;
    expect(await t.queue.reschedule(id, { delayMs: 1 })).toBe(true);
  });
});

describe('list()', () => {
  it.each([false, true])(
    'continues after a cursor whose item is gone (reverse: %s)',
    async (reverse) => {
      const t = rig();
      await t.queue.pushMany(
        numbers(25).map((value) => ({ value, id: `é/${value}`, priority: value % 2 })),
      );
      for (let after: string | undefined, more = true; more;) {
        const page = await all(t.remote.list('waiting', { after, limit: 10, reverse }));
        t.seen.push(...page.map(({ value }) => value));
        after = page.at(-1)?.cursor;
        more = page.length > 0 && (await t.queue.cancel(page.at(-1)!.id));
      }
      expect(t.seen).toEqual(reverse ? numbers(25).reverse() : numbers(25));
    },
  );

  it('pages the failed items of plain etcd, and rejects anything but a cursor of that state', async () => {
    const t = rig('optimistic', { attempts: 1 });
    await t.queue.pushMany(items(3));
    void t.queue.work(fail);
    await t.pass(1_000);
    const [first, ...rest] = await all(t.queue.list('failed'));
    expect(await all(t.queue.list('failed', { after: first!.cursor }))).toEqual(rest);
    await rejects(all(t.queue.list('failed', { after: first!.id })), 'invalid-config', 'cursor');
    await rejects(
      all(t.queue.list('waiting', { after: first!.cursor })),
      'invalid-config',
      'waiting',
    );
  });
});

describe('purge() with olderThanMs', () => {
  it('counts the time in the state', async () => {
    const t = rig();
    await t.queue.pushMany(items(300).map((item) => ({ ...item, delayMs: 60_000 })));
    await t.queue.push(0, { id: 'woken', delayMs: 900 });
    await t.pass(1);
    await t.queue.push(0, { id: 'young', delayMs: 60_000 });
    await t.pass(999);
    expect(await t.queue.purge('delayed', { olderThanMs: Infinity })).toBe(0);
    expect(await t.queue.purge('delayed', { olderThanMs: 1_000 })).toBe(300);
    expect(await t.queue.purge('waiting', { olderThanMs: 1_000 })).toBe(0);
    expect(await t.queue.purge('waiting', { olderThanMs: 100 })).toBe(1);
    expect(await t.queue.size()).toBe(1);
  });

  it('rejects an invalid age, and plain etcd', async () => {
    for (const olderThanMs of [-1, Number.NaN, null, ''])
      await rejects(
        rig().queue.purge('failed', { olderThanMs } as never),
        'invalid-config',
        'olderThanMs',
      );
    await rejects(
      rig('optimistic').queue.purge('failed', { olderThanMs: 1 }),
      'native-store-required',
    );
  });
});

describe('a live concurrency', () => {
  it('is followed, aborts nothing, and keeps its value after an invalid update', async () => {
    const t = rig();
    const concurrency = await t.store.setting('slots', json<number>(), { initial: 0 });
    await t.queue.pushMany(items(20));
    void t.queue.work((_, { signal }) => t.sleep(1_000).then(() => signal.throwIfAborted()), {
      concurrency,
    });
    for (const slots of [0, 3, 1, -1, 0, 2]) {
      await concurrency.set(slots);
      await t.pass(1_100);
      t.seen.push((await t.queue.counts()).running);
    }
    expect(t.seen).toEqual([0, 3, 1, 1, 0, 2]);
    expect(t.logged()).toMatchObject([{ queue: 'q', concurrency: 1 }]);
  });

  it('of 0 passes the next item to another idle worker at once, and ends with the worker', async () => {
    const t = rig();
    const listeners = new Set<() => void>();
    const onChange = (listener: () => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    };
    const [concurrency, stop] = [{ value: 1, onChange }, new AbortController()];
    const working = t.queue.work(() => 'paused', { concurrency, signal: stop.signal });
    await t.pass(10);
    void t.remote.work(() => 'other');
    await t.pass(10);
    concurrency.value = 0;
    for (const listener of listeners) listener();
    await t.pass(10);
    expect(await t.within(10, t.queue.result(await t.queue.push(0)))).toBe('other');
    stop.abort();
    await t.within(10, working);
    expect(listeners.size).toBe(0);
    await rejects(t.queue.work(fail, { concurrency: { value: 0.5, onChange } }), 'invalid-config');
  });
});

it('a handler sees attemptsMax and pushedAt, and get() the retry options of an item', async () => {
  const t = rig('native', { attempts: 2 });
  const pushedAt = t.store.now();
  await t.queue.push(0, { delayMs: 100 });
  const id = await t.queue.push(0, { attempts: Infinity, retryMs: 5, backoff: 'fixed' });
  await t.pass(1_000);
  void t.queue.work((_, run) => void t.seen.push([run.attemptsMax, run.pushedAt]));
  await t.pass(10);
  expect(t.seen).toEqual([
    [Infinity, pushedAt],
    [2, pushedAt],
  ]);
  expect(await t.queue.get(id)).toMatchObject({
    attemptsMax: Infinity,
    retryMs: 5,
    backoff: 'fixed',
  });
});

it('ends a loop that retries each failed item, although they fail again', async () => {
  const t = rig();
  const queue = t.store.queue('broken', undefined, { attempts: 1 });
  void queue.work(fail, { concurrency: 50 });
  await t.within(1_000, Promise.all(numbers(110).map((at) => queue.push(at))));
  const retried: unknown[] = [];
  for await (const { id, value } of queue.failed()) {
    if (retried.push(value) > 110) break;
    await t.within(1, queue.retry(id));
  }
  expect([retried.length, new Set(retried).size]).toEqual([110, 110]);
});
