/**
 * Queues, with native commands and with etcd's API only: options, order, failed items and workers
 * under faults.
 */
import { describe, expect, it, vi } from 'vitest';
import { type Fence, PermanentError, text } from '../../../src/store.ts';
import { fail, forever, items, rejects, rig, whenAborted } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

describe.each(modes)('in %s mode', (mode) => {
  it('store.queues() lists each queue with its item counts by state and the age of its oldest waiting item', async () => {
    const t = rig(mode, { attempts: 1 });
    await t.queue.pushMany([...items(4), { value: 4, delayMs: 501 }]);
    await t.store.queue('é/b').push(1, { delayMs: 9_000 });
    void t.queue.work((value) => (value === 0 ? fail() : forever()));
    await t.pass(500);
    const counts = {
      waiting: 2,
      delayed: 1,
      running: 1,
      failed: 1,
      sleeping: 0,
      completed: 0,
      cancelled: 0,
    };
    expect(await t.other.queues()).toMatchObject([
      { name: 'q', counts, oldestAgeMs: 500, paused: false },
      { name: 'é/b', oldestAgeMs: 0 },
    ]);
    expect(await t.remote.size()).toBe(4);
    expect(await t.store.metrics()).toContain('quorate_queue_oldest_age_seconds{queue="q"} 0.5');
  });

  it('failed() lists all failed items, retry() reruns one, and discard() deletes one', async () => {
    const t = rig(mode, { attempts: 1 });
    const ids = await t.queue.pushMany(items(20));
    void t.queue.work((_, run) => (t.now() === 0 ? fail() : t.seen.push(run.id, run.attempt)), {
      concurrency: 20,
    });
    await t.pass(1);
    expect(await all(t.queue.failed())).toEqual(
      ids.map((id, value) => ({ id, value, attempts: 1, error: 'bad' })),
    );
    expect(await all(t.queue.list('failed', { limit: 17.5 }))).toMatchObject(
      Array(17).fill({ state: 'failed', steps: [] }),
    );
    const holding = await t.store.lock('l', (held) => held);
    for (const [at, call] of (['retry', 'discard'] as const).entries()) {
      await rejects(t.queue[call](ids[at]!, { holding }), 'lock-lost');
      expect(await t.queue[call](ids[at]!)).toBe(true);
      for (const id of [ids[at]!, '', 5 as never]) expect(await t.queue[call](id)).toBe(false);
    }
    await t.pass(0);
    expect(t.seen).toEqual([ids[0], 1]);
    expect(await t.queue.counts()).toMatchObject({ failed: 18, waiting: 0 });
  });

  it('a failed item stores a text as its error whatever the handler threw, also when its payload could not be decoded', async () => {
    const t = rig(mode, { attempts: 1 });
    const thrown = ['text', null, Object.create(null), [1], new Error('x'.repeat(9_000))];
    await t.queue.pushMany(items(5));
    const id = await t.store.queue('q', text).push('{');
    void t.queue.work((at) => Promise.reject(thrown[at as number]));
    await t.pass(0);
    const failed = await all(t.queue.failed());
    expect(failed.map(({ error }) => error)).toEqual([
      'text',
      'null',
      expect.stringContaining('object'),
      '1',
      'x'.repeat(mode === 'native' ? 4_000 : 1_000),
      expect.stringContaining(id),
    ]);
    expect(failed[5]!.value).toBeUndefined();
  });

  it("each attempt gets a higher fencing token, and writes with a finished attempt's token are rejected", async () => {
    const t = rig(mode, { retryMs: 0 });
    const runs: Fence[] = [];
    await t.queue.push(1);
    void t.queue.work(async (_, run) => {
      await t.store.put('k', `${run.attempt}`, { holding: run });
      if (runs.push(run) === 1) await fail();
    });
    await t.pass(0);
    expect(runs[1]!.fencingToken).toBeGreaterThan(runs[0]!.fencingToken);
    for (const holding of runs) {
      await rejects(t.queue.push(1, { holding }), 'lock-lost');
      await rejects(t.queue.pushMany(items(2), { holding }), 'lock-lost');
    }
  });

  it('an idle worker sends almost no requests, and starts a new item without delay', async () => {
    const t = rig(mode);
    void t.queue.work(() => t.seen.push(t.now()), { concurrency: 5 });
    await t.pass(1);
    t.requests.length = 0;
    await t.pass(31_000);
    expect(t.sent('claim') + t.sent('queue-finished')).toBe(0);
    expect(t.sent('transact')).toBeLessThan(3);
    await t.remote.push(1);
    await t.remote.push(1, { delayMs: 2_500 });
    await t.pass(2_500);
    expect([t.seen, t.logged()]).toEqual([[31_001, 33_501], []]);
  });

  it('a worker whose signal is aborted waits for its running handlers, and counts none of their outcomes', async () => {
    const t = rig(mode);
    const stop = new AbortController();
    await t.queue.pushMany(items(4));
    const working = t.queue.work(
      async (value, { signal }) => {
        await t.sleep(100);
        t.seen.push(signal.reason.code);
        if (value === 0) throw new PermanentError('bad');
        if (value === 1) signal.throwIfAborted();
      },
      { concurrency: 3.9, signal: stop.signal },
    );
    await t.pass(1);
    stop.abort();
    expect(await t.within(99, working.then(t.now))).toBe(100);
    expect(t.logged()).toEqual([]);
    void t.remote.work((value, { attempt }) => t.seen.push([value, attempt]));
    await t.pass(0);
    expect(t.seen).toEqual(['aborted', 'aborted', 'aborted', [0, 1], [1, 1], [2, 1], [3, 1]]);
  });

  it("a worker discards a handler's writes when the store's session is lost, and continues on a new session", async () => {
    const t = rig(mode, { attempts: 2 });
    const id = await t.queue.push(1);
    void t.queue.work(async (_, { signal, writes }) => {
      writes.put('stale', '');
      t.cluster.revokeLeases();
      await whenAborted(signal).catch(({ code }) => t.seen.push(code));
    });
    await t.pass(5_000);
    expect([t.seen, await t.store.get('stale')]).toEqual([['lock-lost', 'lock-lost'], undefined]);
    const error = expect.stringContaining('session');
    expect(await all(t.queue.failed())).toEqual([{ id, value: 1, attempts: 2, error }]);
    expect(t.logged().filter((fields) => 'id' in fields)).toHaveLength(mode === 'native' ? 3 : 4);
    expect(t.logged()).toContainEqual({ queue: 'q', id, error });
  });

  it('an item that was running in two worker crashes is retried with no other such item in the process', async () => {
    const t = rig(mode);
    for (const name of ['a', 'b']) await t.store.queue(name).push(name);
    for (const _ of [1, 2]) {
      const doomed = t.cluster.open();
      for (const name of ['a', 'b']) void doomed.queue(name).work(forever);
      await t.pass(0);
      t.cluster.crash(doomed);
      await t.pass(5_000);
    }
    await t.store.queue('a').pushMany(items(2));
    const work = (value: unknown) => t.seen.push(`${value}@${t.now() - 10_000}`) && t.sleep(100);
    for (const name of ['a', 'b']) void t.store.queue(name).work(work, { concurrency: 5 });
    await t.pass(3_000);
    // Plain etcd has no record of what a session runs, so there the worker takes nothing else.
    expect(t.seen).toEqual(
      mode === 'native' ? ['a@0', '0@0', '1@0', 'b@2000'] : ['a@0', '0@100', '1@100', 'b@250'],
    );
  });

  it('close() logs a warning when its request to return a running item to the queue hangs', async () => {
    const t = rig(mode);
    await t.queue.push(1);
    void t.queue.work(forever);
    await t.pass(0);
    t.inject(mode === 'native' ? 'release' : 'transact', forever);
    await t.within(1_100, t.store.close({ graceMs: 100 }));
    expect(t.logged()).toEqual([{ timeoutMs: 1_000 }]);
  });

  it("items run in push order when the pushing process's wall clock is set back between pushes", async () => {
    const t = rig(mode);
    const startMs = t.store.now().getTime();
    const pushAt = (skewMs: number) => {
      const clock = vi.spyOn(t.cluster.clock, 'wallMs').mockReturnValue(startMs + skewMs);
      const pushed = t.remote.push(skewMs);
      clock.mockRestore();
      return pushed;
    };
    await pushAt(0);
    await pushAt(-1_000);
    void t.queue.work((value) => t.seen.push(value));
    await t.pass(10);
    expect(await pushAt(-60_000)).toMatch(`${startMs - 60_000}-`);
    await t.pass(0);
    expect(t.seen).toEqual([0, -1_000, -60_000]);
  });
});
