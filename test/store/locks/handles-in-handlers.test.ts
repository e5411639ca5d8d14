/** `store.acquire()` in the handlers of queues and workflows. */
import { describe, expect, it, vi } from 'vitest';
import type { LockHandle, Store } from '../../../src/store.ts';
import { rig } from '../support/rig.ts';

const isFree = (store: Store, name: string) =>
  store.lock(name, () => true, { waitMs: 0 }).catch(() => false);
const attempt = (store: Store): Promise<string> =>
  store.acquire('a').then(
    (held) => held.release().then(() => 'held'),
    (error) => error.code,
  );

type Handler = (...args: never[]) => Promise<unknown>;
/** Like a tracer's wrapper, which is on no stack of the handler. */
const watched = <Given extends Handler>(handler: Given) =>
  ((...args: never[]) =>
    new Promise((resolve, reject) => void handler(...args).then(resolve, reject))) as Given;

describe.each(['directly', 'behind a wrapper'])(
  'handlers that suspend with a handle, %s',
  (how) => {
    it('release it, and take it again on replay', async () => {
      const t = rig();
      const handle = async (value: unknown, run: { sleep(name: string, ms: number): unknown }) => {
        await t.sleep(1);
        const held = await t.store.acquire(`${value}`);
        try {
          if (value === 'sleeps') await run.sleep('nap', 1_000);
          else await t.sleep(100);
          t.seen.push([value, held.signal.aborted]);
        } finally {
          await held.release();
        }
      };
      await t.queue.pushMany([{ value: 'sleeps' }, { value: 'works' }]);
      void t.queue.work(how === 'directly' ? handle : watched(handle), { concurrency: 2 });
      await t.pass(50);
      const outside = await t.store.acquire('outside');
      expect(await isFree(t.other, 'works')).toBe(false);
      await t.pass(450);
      expect(await isFree(t.other, 'sleeps')).toBe(true);
      await t.pass(1_000);
      expect(t.seen).toEqual([
        ['works', false],
        ['sleeps', false],
      ]);
      expect(outside.signal.aborted).toBe(false);
    });
  },
);

describe('a handler that suspends while it waits for a handle', () => {
  type Wait = (handle: Promise<LockHandle>, nap: Promise<unknown>) => Promise<unknown>;
  const waits: Record<string, Wait> = {
    'beside a sleep': (handle, nap) => Promise.all([handle, nap]),
    'after a sleep': (_, nap) => nap,
    'in a race with a sleep': (handle, nap) => Promise.race([handle, nap]),
  };

  it.each(Object.entries(waits))('does not keep it, if it awaits it %s', async (_, wait) => {
    const t = rig();
    const blocker = await t.other.acquire('a');
    void t.queue.work(async (_, run) => {
      const handle = t.store.acquire('a');
      await wait(handle, run.sleep('nap', 60_000));
      const held = await handle;
      t.seen.push(held.signal.aborted);
      await run.step('s', () => {});
      await held.release();
    });
    const id = await t.queue.push(1);
    await t.pass(5_000);
    expect((await t.queue.get(id))?.state).toBe('sleeping');
    await blocker.release();
    await t.within(120_000, t.queue.result(id));
    expect(t.seen).toEqual([false]);
    expect(await isFree(t.other, 'a')).toBe(true);
  });
});

it('a handler that has timed out keeps its handle until it makes a durable call', async () => {
  const t = rig('native', { visibilityMs: 1_000, attempts: 1 });
  void t.queue.work(async (_, run) => {
    const held = await t.store.acquire('a');
    try {
      await t.sleep(3_000);
      await run.step('s', () => {});
    } finally {
      await held.release();
    }
  });
  await t.queue.push(1);
  await t.pass(2_000);
  expect(await isFree(t.other, 'a')).toBe(false);
  await t.pass(2_000);
  expect(await isFree(t.other, 'a')).toBe(true);
});

it('a handle outlasts a handler that returns, and a step that times out', async () => {
  const t = rig();
  void t.queue.work(async (_, run) => {
    await t.store.acquire('returned');
    await run.step('s', () => {});
  });
  const flow = t.store.workflow('w');
  void flow.work(async (_, run) => {
    const hold = () => t.store.acquire('step').then(() => t.sleep(60_000));
    await run.step('s', hold, { timeoutMs: 100, attempts: 1 }).catch(() => {});
    await run.sleep('nap', 60_000);
  });
  await Promise.all([t.queue.push(1), flow.push(1)]);
  await t.pass(30_000);
  expect([await isFree(t.other, 'returned'), await isFree(t.other, 'step')]).toEqual([
    false,
    false,
  ]);
});

it("a workflow's call is rejected through any callback, and another's that it awaits is not", async () => {
  const t = rig();
  await attempt(t.store);
  const shared = t.sleep(100).then(async () => await attempt(t.store));
  const flow = t.store.workflow('w');
  const timer = vi.fn();
  void flow.work(async () => [
    await new Promise((resolve) => void t.store.get('k').then(() => resolve(attempt(t.store)))),
    ...(await Promise.all([t.store.get('k').then(() => attempt(t.store))])),
    await shared,
    void setImmediate(() => void attempt(t.store).then(timer)),
    await t.sleep(60),
  ]);
  const id = await flow.push(1);
  await t.pass(100);
  await vi.waitFor(() => expect(timer).toHaveBeenCalledWith('invalid-config'), 30_000);
  const outcomes = (await t.within(1_000, flow.result(id))) as unknown[];
  expect(outcomes.slice(0, 3)).toEqual(['invalid-config', 'invalid-config', 'held']);
});
