/** Finished calls and closed stores leave no timers, listeners or watches behind. */
import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { json, memoryStore } from '../../../src/store.ts';
import { failing, forever, rejects, rig, whenAborted } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

function tracked(mode: (typeof modes)[number]) {
  const t = rig(mode, { visibilityMs: Infinity });
  const { clock } = t.cluster;
  const { backend } = t.store.core.client;
  const [timers, watches] = [new Set<object>(), new Set<object>()];
  const [after, watch] = [clock.after.bind(clock), backend.watch.bind(backend)];
  clock.after = (delayMs, callback) => {
    const timer = { delayMs };
    const cancel = after(delayMs, () => timers.delete(timer) && callback());
    timers.add(timer);
    return () => timers.delete(timer) && cancel();
  };
  backend.watch = (range, receiver) => {
    const { resume, close } = watch(range, receiver);
    watches.add(range);
    return { resume, close: () => watches.delete(range) && close() };
  };
  return { ...t, timers, watches };
}

describe.each(modes)('a store in %s mode', (mode) => {
  it('removes its listeners from a long-lived signal, and closes its watches', async () => {
    const { store, queue, watches, pass, within, inject, sleep } = tracked(mode);
    const options = { signal: new AbortController().signal };
    const changes = store.watch(options);
    const schedule = store.schedule('s', '* * * * * *', () => {}, options);
    const setting = await store.setting('s', json(), { initial: 0, ...options });
    inject('range', failing('no-leader'));
    await within(
      1_000,
      Promise.all([
        all(store.entries(options)),
        store.transaction((txn) => txn.put('k', ''), options),
        store.once('o', () => {}, options),
        store.lead('l', () => {}, options),
        ...[1, 2].map(() => store.lock('l', () => sleep(1), options)),
      ]),
    );
    await Promise.allSettled([
      queue.result('none', options),
      store
        .topic('t')
        .subscribe({ after: 1, ...options })
        .next(),
    ]);
    if (mode !== 'native')
      await rejects(
        store.queue('q', json(), { concurrency: 1 }).work(forever, options),
        'native-store-required',
      );
    setting.close();
    await Promise.all([changes.return!(), schedule.stop()]);
    await pass(0);
    expect([getEventListeners(options.signal, 'abort'), watches.size]).toEqual([[], 0]);
  });

  it('leaves no timer that would keep the process alive after close()', async () => {
    const t = tracked(mode);
    await t.queue.push(1);
    void t.queue.work((_, { signal }) => whenAborted(signal), { concurrency: 2 });
    t.store.schedule('s', '0 0 * * *', forever);
    for (const _ of [1, 2])
      void t.store.lock('l', ({ signal }) => whenAborted(signal), { waitMs: 60_000 });
    await t.pass(1_500);
    t.inject('range', failing('no-leader'));
    const retrying = rejects(t.store.jobs(), 'closing');
    await t.within(0, Promise.all([t.store.close(), retrying]));
    t.cluster.memory.service.close();
    expect([[...t.timers], t.watches.size, t.logged()]).toEqual([[], 0, []]);
  });

  it('aborts every kind of call promptly when its signal fires during an outage', async () => {
    const t = rig(mode);
    await t.store.put('k', '');
    t.cluster.setConnected(t.store, false);
    const stop = new AbortController();
    const options = { signal: stop.signal };
    const calls = [
      t.store.once('o', forever, options),
      t.store.transaction((txn) => txn.put('k', ''), options),
      t.store.compareAndSet('k', { expected: '', value: '' }, options),
      t.store.deleteSchedule('s', options),
      t.queue.failed(options).next(),
      t.store.watch(options).next(),
    ].map((call) => rejects(call, 'aborted'));
    const workers = [{}, mode === 'native' ? { concurrency: 1 } : {}].map((given) =>
      t.store.queue('q', json(), given).work(forever, options),
    );
    await t.pass(4_000);
    stop.abort();
    await t.within(0, Promise.all([...calls, ...workers]));
    await t.within(100, t.store.close());
  });
});

it('an in-memory store can disconnect, reconnect and close without the test advancing its clock', async () => {
  const store = memoryStore();
  const other = store.another();
  other.disconnect();
  expect(await other.health()).toMatchObject({
    status: 'no-quorum',
    message: expect.stringContaining('disconnected'),
  });
  other.reconnect();
  void other.lock('l', forever);
  await store.advance(0);
  expect(await all(store.entries({ prefix: 'quorate/lock/' }))).toMatchObject([
    { value: 'instance 2' },
  ]);
  await other.close();
  await store.lock('l', () => {}, { waitMs: 0 });
  expect(await store.members()).toMatchObject([{ id: '1', name: 'memory' }]);
});

it('fires virtual timers in order, except cancelled ones', async () => {
  const clock = new ManualClock(0);
  const fired = vi.fn();
  for (const [at, delayMs] of [86_400_000, 5, 5, 0].entries()) {
    clock.after(delayMs, () => fired(at));
    clock.after(delayMs, fired)();
  }
  await clock.settle();
  expect(fired).toHaveBeenCalledOnce();
  await clock.advance(86_400_000);
  expect(fired.mock.calls.flat()).toEqual([3, 1, 2, 0]);
});
