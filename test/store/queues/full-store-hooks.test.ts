/** In a full store, a hook's pending calls give up their payloads, so that a purge frees space. */
import { expect, it } from 'vitest';
import { PermanentError } from '../../../src/store.ts';
import { fail, items, numbers, rig } from '../support/rig.ts';

/** A queue whose hooks have no worker. Item 0 has failed after two steps. */
async function withoutWorker() {
  const t = rig();
  const stop = new AbortController();
  void t.queue.work(() => {}, { onFailed() {}, onCancelled() {}, signal: stop.signal });
  await t.pass(0);
  stop.abort();
  const once = new AbortController();
  await t.queue.push(0, { id: '0' });
  void t.queue.work(
    async (_, run) => {
      await run.step('small', () => 'receipt');
      await run.step('large', () => 'x'.repeat(2_000));
      once.abort();
      throw new PermanentError('bad');
    },
    { signal: once.signal, drainMs: 1_000 },
  );
  await t.pass(10);
  const calls = async () => {
    t.cluster.setFull(false);
    const seen: unknown[] = [];
    const hook = ({
      id,
      value,
      steps,
    }: {
      id: string;
      value: unknown;
      steps: readonly { result: unknown }[];
    }) => void seen.push([id, value, ...steps.map(({ result }) => String(result).slice(0, 9))]);
    void t.queue.work(() => {}, { onFailed: hook, onCancelled: hook });
    await t.pass(100);
    return seen;
  };
  return { ...t, calls };
}

it('a purge keeps the payloads for hooks while the store has space', async () => {
  const t = await withoutWorker();
  await t.queue.push(1, { id: '1' });
  expect([await t.queue.purge('waiting'), await t.queue.purge('failed')]).toEqual([1, 1]);
  expect((await t.calls()).toSorted()).toEqual([
    ['0', 0, 'receipt', 'xxxxxxxxx'],
    ['1', 1],
  ]);
});

it('a cancellation in a full store calls the hook without the payload', async () => {
  const t = await withoutWorker();
  await t.queue.push(1, { id: '1' });
  t.cluster.setFull(true);
  await t.queue.cancel('1');
  expect(await t.calls()).toContainEqual(['1', undefined]);
});

it('a purge in a full store also drops the payloads of earlier calls, which keep their order', async () => {
  const t = await withoutWorker();
  await t.queue.pushMany(items(300).map(({ value }) => ({ value, id: `c${value}` })));
  await t.queue.purge('waiting');
  t.cluster.setFull(true);
  expect([await t.queue.purge('cancelled'), await t.queue.purge('failed')]).toEqual([0, 1]);
  const calls = (await t.calls()) as unknown[][];
  expect(calls.find(([id]) => id === '0')).toEqual(['0', undefined, 'receipt', 'undefined']);
  expect(calls.filter(([id]) => id !== '0')).toEqual(
    numbers(300).map((at) => [`c${at}`, undefined]),
  );
});

it('a purge in a full store drops the payload of a call that backs off, and keeps its attempts', async () => {
  const t = rig();
  await t.queue.push(1, { id: '1' });
  void t.queue.work(() => Promise.reject(new PermanentError('bad')), {
    onFailed: ({ value }, { attempt }) => t.seen.push([attempt, value]) > 1 || fail(),
  });
  await t.pass(10);
  t.cluster.setFull(true);
  await t.queue.purge('failed');
  t.cluster.setFull(false);
  await t.pass(2_000);
  expect(t.seen).toEqual([
    [1, 1],
    [2, undefined],
  ]);
});
