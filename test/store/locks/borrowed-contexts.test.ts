/** A limiter starts each callback from the end of the one before, and so in the async context of another job. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { expect, it } from 'vitest';
import type { ItemRun, Store } from '../../../src/store.ts';
import { rig } from '../support/rig.ts';

const isFree = (store: Store, name: string) =>
  store.lock(name, () => true, { waitMs: 0 }).catch(() => false);

/** A job that takes the lock `own` for 500 ms, and starts the returned limiter's callback inside it. */
async function lender(t: ReturnType<typeof rig>) {
  let next = (): void => {};
  const lends = t.store.queue('lends');
  await lends.push(null, { delayMs: 100 });
  void lends.work(async () => {
    await t.store.lock('own', async () => {
      next();
      await t.sleep(500);
    });
    t.seen.push('lender finished');
  });
  return (callback: () => Promise<unknown>) =>
    new Promise((resolve) => {
      next = () => resolve(callback());
    });
}

it("a suspension releases its own lock, and not the other job's", async () => {
  const t = rig();
  const limit = await lender(t);
  await t.queue.push(0);
  void t.queue.work((_, run) => limit(() => t.store.lock('nap', () => run.sleep('nap', 60_000))));
  await t.pass(400);
  expect(await isFree(t.other, 'own')).toBe(false);
  await t.pass(600);
  expect(t.seen).toEqual(['lender finished']);
  expect(await isFree(t.other, 'nap')).toBe(true);
});

it("a workflow's step does not count as inside the other job's lock", async () => {
  const t = rig();
  const limit = await lender(t);
  const flow = t.store.workflow('w');
  await flow.push(null, { id: 'a' });
  void flow.work((_, run) => limit(() => run.step('s', () => 1)));
  await t.pass(1_000);
  expect((await flow.get('a'))?.state).toBe('completed');
  expect(t.seen).toEqual(['lender finished']);
});

it.each(['queue', 'workflow'] as const)(
  "a %s's sleep keeps the lock of a request that has lent its context",
  async (kind) => {
    const t = rig();
    const jobs = kind === 'queue' ? t.store.queue('jobs') : t.store.workflow('jobs');
    let next = (): void => {};
    await jobs.push(null, { id: 'a' });
    void jobs.work(
      (_: unknown, run: Pick<ItemRun, 'sleep'>) =>
        new Promise((resolve) => {
          next = () => resolve(run.sleep('nap', 60_000));
        }),
    );
    await t.pass(100);
    const request = t.store.lock('own', () => {
      next();
      return t.sleep(500).then(() => 'answered');
    });
    await t.pass(400);
    expect(await isFree(t.other, 'own')).toBe(false);
    expect(await t.within(200, request)).toBe('answered');
    await t.pass(100);
    expect((await jobs.get('a'))?.state).toBe('sleeping');
  },
);

it.each(['sleeps', 'waits'])(
  'a job that %s in its lock, without its context, ends',
  async (how) => {
    const t = rig();
    const outside = AsyncLocalStorage.snapshot();
    await t.queue.push(null, { id: 'a' });
    void t.queue.work((_, run) =>
      outside(() =>
        t.store.lock('nap', async () => {
          await (how === 'sleeps' ? run.sleep('nap', 60_000) : run.waitFor('go'));
        }),
      ),
    );
    await t.pass(59_000);
    await t.remote.send('a', 'go');
    await t.pass(2_000);
    expect((await t.queue.get('a'))?.state).toBe('completed');
    expect(await isFree(t.other, 'nap')).toBe(true);
  },
);

it('flush() works in the context of a job that has ended', async () => {
  const t = rig();
  const ended = Promise.withResolvers<void>();
  let flushed: Promise<void> | undefined;
  await t.queue.push(0);
  void t.queue.work(() => {
    flushed = ended.promise.then(() => t.store.flush());
  });
  await t.pass(100);
  const borrows = t.store.queue('borrows');
  void borrows.work(() => ended.resolve() ?? flushed!.then(() => t.seen.push('flushed')));
  await borrows.push(0);
  await t.pass(100);
  expect(t.seen).toEqual(['flushed']);
});
