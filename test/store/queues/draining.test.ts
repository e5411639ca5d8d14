/** Draining a store or one worker, and handlers that do not stop. */
import { describe, expect, it } from 'vitest';
import { json, memoryStore } from '../../../src/store.ts';
import { fail, failing, forever, items, rejects, rig, whenAborted } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

describe.each(modes)('a handler that ignores its signal (%s)', (mode) => {
  const options = { visibilityMs: 1_000, attempts: 1 };

  it("is logged, and stops counting towards the worker's concurrency a minute after its visibility timeout", async () => {
    const t = rig(mode, options);
    await t.queue.pushMany(items(2));
    void t.queue.work((at) => (at === 0 ? forever() : t.seen.push(t.now())));
    await t.pass(5_999);
    expect(t.cluster.lines.at(-1)!.text).toContain('still holds a slot');
    await t.pass(56_000);
    expect(t.seen).toEqual([61_000]);
    expect(t.cluster.lines.at(-1)!.text).toContain('abandoned');
    expect(await t.store.metrics()).toContain('queue_abandoned_handlers_total{queue="q"} 1');
  });

  it('neither commits its writes nor lets an extra item start when it returns after being abandoned', async () => {
    const t = rig(mode, { ...options, abandonAfterMs: 10 });
    await t.queue.pushMany(items(3));
    void t.queue.work(async (at, { writes }) => {
      t.seen.push(t.now());
      await t.sleep(at === 0 ? 1_500 : 900);
      writes.put(`${at}`, '');
    });
    await t.pass(3_000);
    expect(t.seen).toEqual([0, 1_010, 1_910]);
    expect([await t.store.get('0'), await t.store.get('1')]).toEqual([undefined, '']);
  });

  it("keeps counting towards the worker's concurrency with `abandonAfterMs: Infinity`", async () => {
    const t = rig(mode, options);
    await t.queue.pushMany(items(2));
    void t.queue.work((at) => (at === 0 ? forever() : t.seen.push(at)), {
      abandonAfterMs: Infinity,
    });
    await t.pass(120_000);
    expect(t.seen).toEqual([]);
  });

  it('does not keep work() from resolving after the worker is stopped', async () => {
    const t = rig(mode, { visibilityMs: Infinity, abandonAfterMs: 100 });
    const stop = new AbortController();
    await t.queue.push(0);
    const worker = t.queue.work(forever, { signal: stop.signal });
    await t.pass(1);
    stop.abort();
    await t.within(100, worker);
    expect(await t.queue.counts()).toMatchObject({ waiting: 1, running: 0 });
  });
});

describe.each(modes)('a graceful shutdown with drainMs (%s)', (mode) => {
  it('lets running handlers finish, starts no new ones, and resolves when the last one ends', async () => {
    const t = rig(mode);
    const slow = (name: string, durationMs: number) => async (run: { signal: AbortSignal }) => {
      await t.sleep(durationMs);
      t.seen.push(`${name} ${run.signal.aborted}`);
    };
    await t.queue.pushMany(items(2));
    void t.queue.work(async (_, run) => t.store.lock('nested', () => slow('item', 2_000)(run)));
    t.store.schedule('job', '* * * * * *', slow('job', 1_500));
    t.store.schedule('idle', '*/2 * * * * *', slow('idle', 0));
    void t.store.lock('lock', slow('lock', 3_000));
    void t.store.once('once', slow('once', 3_500));
    void t.store.lead('lead', ({ signal }) => whenAborted(signal));
    await t.pass(1_100);
    const closing = t.store.close({ drainMs: 60_000 }).then(() => t.now());
    expect(await t.store.health()).toMatchObject({ status: 'closed' });
    expect(await t.within(3_000, closing)).toBe(3_500);
    expect(t.seen).toEqual(['item false', 'job false', 'lock false', 'once false']);
    expect(await t.remote.counts()).toMatchObject({ waiting: 1, running: 0 });
    expect(t.cluster.lines).toEqual([]);
  });

  it('aborts handlers that are still running at the deadline, without using an attempt', async () => {
    const t = rig(mode, { attempts: 1 });
    await t.queue.push(0);
    void t.queue.work((_, { signal }) => whenAborted(signal).finally(() => t.seen.push(t.now())));
    await t.pass(0);
    await t.within(500, t.store.close({ drainMs: 500 }));
    void t.remote.work((_, { attempt }) => t.seen.push(attempt));
    await t.pass(0);
    expect(t.seen).toEqual([500, 1]);
  });

  it('returns an item to the queue, without running it, if its claim was in flight', async () => {
    const t = rig(mode, { attempts: 1 });
    await t.queue.push(0);
    t.inject(mode === 'native' ? 'claim' : 'transact', (send) => t.sleep(100).then(send));
    void t.queue.work(() => t.seen.push('started'));
    await t.pass(50);
    await t.within(100, t.store.close({ drainMs: 60_000 }));
    void t.remote.work((_, { attempt }) => t.seen.push(attempt));
    await t.pass(0);
    expect(t.seen).toEqual([1]);
  });

  it("records the error when a scheduled job's last attempt fails during the shutdown", async () => {
    const t = rig(mode);
    t.store.schedule('job', '* * * * * *', () => t.sleep(500).then(fail), { attempts: 1 });
    await t.pass(1_100);
    await t.within(500, t.store.close({ drainMs: 60_000 }));
    expect(await t.other.jobs()).toMatchObject([{ last: { error: 'bad' } }]);
  });

  it('ends during an outage when the session is lost, even with an infinite drainMs', async () => {
    const t = rig(mode);
    await t.queue.push(0);
    void t.queue.work((_, { signal }) => whenAborted(signal));
    t.store.schedule('job', '* * * * * *', ({ signal }) => whenAborted(signal));
    await t.pass(1_100);
    for (const name of ['keepLease', 'transact', 'range', 'fail', 'write', 'release'])
      t.inject(name, failing('connection-lost'), Infinity);
    const closing = t.store.close({ drainMs: Infinity }).then(() => 'closed');
    expect(await t.within(30_000, closing)).toBe('closed');
  });

  it('does not wait for lock() and once() calls that are blocked by another process', async () => {
    const t = rig(mode);
    void t.other.lock('a', forever);
    void t.other.once('a', forever);
    await t.pass(1);
    const waiting = [t.store.lock('a', fail), t.store.once('a', fail)];
    void t.store.lock('b', () => t.sleep(10));
    void t.store.lock('b', () => t.sleep(500));
    await t.pass(100);
    const closing = t.store.close({ drainMs: 60_000 }).then(() => t.now());
    expect(await t.within(1_000, closing)).toBe(511);
    for (const call of waiting) await rejects(call, 'closing');
  });

  it('is shortened by a second close() with a smaller drainMs, but not by a plain close()', async () => {
    const t = rig(mode);
    void t.store.lock('a', ({ signal }) => whenAborted(signal));
    await t.pass(0);
    const closing = t.store.close({ drainMs: 60_000 }).then(() => t.now());
    void t.store.close();
    await t.pass(100);
    void t.store.close({ drainMs: 50 });
    expect(await t.within(1_000, closing)).toBe(150);
  });

  it('of a single worker, started by the signal of work(), lets its handlers run until the deadline and then aborts them', async () => {
    const t = rig(mode);
    const stop = new AbortController();
    await t.queue.pushMany(items(3));
    const worker = t.queue.work(
      (at, { signal }) =>
        (at === 0 ? t.sleep(100) : whenAborted(signal)).finally(() => t.seen.push(t.now())),
      { concurrency: 2, signal: stop.signal, drainMs: 300 },
    );
    await t.pass(0);
    stop.abort();
    await t.within(300, worker);
    expect([t.seen, await t.queue.size()]).toEqual([[100, 300], 2]);
  });
});

it('close() with drainMs lets a running item finish on an in-memory store', async () => {
  const store = memoryStore();
  const other = store.another();
  const queue = store.queue('q', json());
  let finish = (_: string): void => {};
  const id = await queue.push(0);
  void queue.work(() => new Promise((resolve) => (finish = resolve)));
  await store.advance(1);
  const closing = store.close({ drainMs: 1_000 });
  await other.advance(500);
  finish('done');
  await closing;
  expect(await other.queue('q').result(id)).toBe('done');
});

it.each(['20s' as never, -1])('close() rejects the drainMs %j', async (drainMs) => {
  await rejects(memoryStore().close({ drainMs }), 'invalid-config', 'drainMs');
});
