/** What the store asks of its backend, and what it logs at the debug and info levels. */
import { describe, expect, it, vi } from 'vitest';
import { json, text } from '../../../src/store.ts';
import { failing, forever, items, numbers, rejects, rig, whenAborted } from '../support/rig.ts';
import { all, modes } from '../support/virtual-cluster.ts';

describe.each(modes)('a store in %s mode', (mode) => {
  it('passes a signal and a timeout with every backend request, and fetches no stored value that it does not need', async () => {
    const t = rig(mode);
    const large = 'x'.repeat(20_000);
    await t.remote.pushMany([{ value: 0 }, { value: large }]);
    await t.other.put('k', large);
    const spies = (['native', 'call'] as const).map((method) =>
      vi.spyOn(t.store.core.client.backend, method),
    );
    void t.queue.work((_, { signal }) => whenAborted(signal));
    await t.pass(3_000);
    await t.store.compareAndSet('k', { revision: 0, value: '' });
    expect(await t.store.queues()).toMatchObject([{ counts: { waiting: 1 } }]);
    await t.store.deleteAll();
    await t.store.close();
    for (const { mock } of spies) {
      for (const args of mock.calls)
        expect(args.at(-1)).toEqual({ signal: expect.anything(), timeoutMs: expect.any(Number) });
      for (const { value } of mock.settledResults)
        expect(
          JSON.stringify([value], (_, each) => {
            if (ArrayBuffer.isView(each)) return 'x'.repeat(each.byteLength);
            return typeof each === 'bigint' ? 0 : each;
          }).length,
        ).toBeLessThan(large.length);
    }
  });

  it('reports a missing key or a wrong revision as false, not as a lost lock, for a write with the `holding` option', async () => {
    const t = rig(mode);
    const revision = await t.store.put('k', '');
    await t.store.lock('l', async (holding) => {
      expect(await t.store.delete('none', { holding })).toBe(false);
      for (const each of [0, revision])
        expect(await t.store.compareAndSet('k', { revision: each, value: '' }, { holding })).toBe(
          each > 0,
        );
    });
    await t.queue.pushMany([{ value: 0 }, { value: 1, delayMs: 1 }]);
    expect(await t.queue.counts()).toMatchObject({ waiting: 1, delayed: 1 });
  });

  it('reopens the watches of lock waiters, workers and watchers after a disconnection', async () => {
    const t = rig(mode);
    void t.other.lock('l', () => t.sleep(500));
    await t.pass(0);
    const waiting = Promise.all([t.store.lock('l', () => {}), t.store.watch().next()]);
    void t.queue.work((_, { writes }) => writes.put('k', ''));
    await t.pass(0);
    t.cluster.setConnected(t.store, false);
    await t.within(100, t.remote.push(1));
    t.cluster.setConnected(t.store, true);
    await t.within(1_000, waiting);
    expect(t.logged().length).toBeGreaterThan(0);
  });

  it('commits the maximum number of writes that a transaction, queue handler or scheduled job accepts', async () => {
    const t = rig(mode, { attempts: 1 });
    await t.queue.push(0);
    const fill = (writes: { put(key: string, value: string): void }): void => {
      try {
        for (const at of numbers(130)) writes.put(`${at}`, '');
      } catch (error) {
        t.seen.push(Object(error).details.operationsMax);
      }
    };
    await t.store.transaction(fill);
    void t.queue.work((_, { writes }) => fill(writes));
    t.store.schedule('s', '* * * * * *', ({ writes }) => fill(writes));
    await t.pass(1_000);
    expect([t.seen, t.logged()]).toEqual([mode === 'native' ? [] : [127, 125, 125], []]);
  });
});

it('keeps a worker within its concurrency limit when a handler races waitFor() against a timer', async () => {
  const t = rig();
  await t.queue.pushMany(items(4));
  void t.queue.work((value, run) =>
    value === 0 ? Promise.race([run.waitFor('e'), t.sleep(10)]) : forever(),
  );
  await t.pass(100);
  expect(await t.queue.counts()).toMatchObject({ running: 1, completed: 1, waiting: 2 });
});

it("does not reload a workflow's recorded steps for steps that run while waitFor() is pending", async () => {
  const t = rig();
  await t.queue.push(0);
  void t.queue.work(async (_, run) => {
    void run.waitFor('e');
    for (const at of numbers(3)) await run.step('s', () => at);
  });
  await t.pass(0);
  expect([await t.queue.size(), t.sent('steps')]).toEqual([0, 0]);
});

it('logs errors that it recovers from or ignores, each with the error as a log field', async () => {
  const t = rig();
  const lines = vi.fn();
  Object.assign(t.cluster.memory.logger, { debug: lines, info: lines });
  const expectLines = async (call: Promise<unknown>, ...codes: string[]): Promise<void> => {
    await t.within(100, call);
    expect(lines.mock.calls).toMatchObject(
      codes.map((code) => [{ err: { code } }, expect.stringMatching(/.{15}/)]),
    );
    lines.mockClear();
  };
  t.inject('lock', failing('access-denied'));
  await expectLines(rejects(t.store.lock('l', forever), 'access-denied'), 'access-denied');
  t.inject('queues', failing('access-denied'));
  await expectLines(t.store.metrics(), 'access-denied');
  await t.store.queue('raw', text).push('{');
  await expectLines(all(t.store.queue('raw', json()).list('waiting')), 'invalid-input');
  await expectLines(t.store.schedule('s', '* * * * *', forever).stop(), 'aborted');
  void t.queue.work((value, run) =>
    value === 0 ? 1n : run.step('s', ({ signal }) => whenAborted(signal)),
  );
  await expectLines(t.queue.pushMany(items(2)), 'unsupported-value');
  t.inject('revokeLease', failing('access-denied'));
  await expectLines(t.store.close(), 'closing', 'closing', 'access-denied');
});
