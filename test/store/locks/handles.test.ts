/** `store.acquire()`, and `store.lock()` with several names. */
import { describe, expect, it } from 'vitest';
import type { Store } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

const isFree = (store: Store, name: string) =>
  store.lock(name, () => true, { waitMs: 0 }).catch(() => false);

it('a handle for one name excludes lock(), fences writes, and may be released twice', async () => {
  const t = rig();
  const held = await t.store.acquire('a');
  expect(await isFree(t.other, 'a')).toBe(false);
  await t.store.put('k', '1', { holding: held });
  expect(held.of('a').fencingToken).toBe(held.fencingToken);
  await Promise.all([held.release(), held.release()]);
  await held[Symbol.asyncDispose]();
  expect([held.signal.aborted, await isFree(t.other, 'a')]).toEqual([true, true]);
  await rejects(t.store.put('k', '2', { holding: held }), 'lock-lost');
});

describe.each(['native', 'optimistic'] as const)('several names (%s)', (mode) => {
  it('each have their own fence', async () => {
    const t = rig(mode);
    const held = await t.store.acquire(['b', 'a', 'b']);
    expect(held.of('a').key).not.toBe(held.of('b').key);
    for (const name of ['a', 'b']) await t.store.put('k', name, { holding: held.of(name) });
    await rejects(() => held.of('c'), 'invalid-name', '"c"');
    await rejects(t.store.put('k', '', { holding: held as never }), 'invalid-config', 'holding');
    await held[Symbol.asyncDispose]();
    expect(await t.other.lock(['a', 'b'], ({ of }) => of('b').fencingToken)).toBeGreaterThan(
      held.of('b').fencingToken,
    );
  });

  it('in opposite orders never deadlock or overlap', async () => {
    const t = rig(mode);
    let holders = 0;
    const hold = async () => {
      t.seen.push(++holders);
      await t.sleep(10);
      holders--;
    };
    const calls = numbers(5).flatMap(() => [
      t.store.lock(['a', 'b', 'c'], hold),
      t.other.acquire(['c', 'b', 'a']).then((held) => hold().then(held.release)),
    ]);
    await t.within(5_000, Promise.all(calls));
    expect(t.seen).toEqual(Array(10).fill(1));
  });
});

it('all names share one waitMs, and a timeout or an abort releases what was taken', async () => {
  const t = rig();
  const [b] = [await t.other.acquire('b'), await t.other.acquire('c')];
  void t.sleep(600).then(b.release);
  const waiting = t.store.acquire(['c', 'b', 'a'], { waitMs: 1_000 });
  await rejects(t.within(1_000, waiting), 'lock-taken', 'lock/c', '1000 ms');
  const abort = new AbortController();
  void t.sleep(10).then(() => abort.abort());
  await rejects(
    t.within(10, t.store.acquire(['a', 'b', 'c'], { signal: abort.signal })),
    'aborted',
  );
  expect([await isFree(t.other, 'a'), await isFree(t.other, 'b')]).toEqual([true, true]);
});

it('a session that is lost halfway makes it take every name again', async () => {
  const t = rig();
  const b = await t.other.acquire('b');
  const waiting = t.store.acquire(['a', 'b']);
  await t.pass(10);
  t.cluster.setConnected(t.store, false);
  await t.pass(6_000);
  t.cluster.setConnected(t.store, true);
  await t.pass(2_000);
  await b.release();
  const held = await t.within(5_000, waiting);
  await t.store.put('k', '', { holding: held.of('a') });
  expect(held.signal.aborted).toBe(false);
});

it('a lost lock fires the signal, and only disposal throws', async () => {
  const t = rig();
  const held = await t.store.acquire(['a', 'b']);
  t.cluster.setConnected(t.store, false);
  await t.pass(6_000);
  expect(held.signal.aborted).toBe(true);
  await held.release();
  await rejects(held[Symbol.asyncDispose](), 'lock-lost', 'lock/a');
});

it('holdMs fires the signal and releases', async () => {
  const t = rig();
  const [held, early] = await Promise.all(
    ['a', 'b'].map((name) => t.store.acquire(name, { holdMs: 500 })),
  );
  await t.pass(499);
  await early!.release();
  expect(await isFree(t.other, 'a')).toBe(false);
  await t.pass(1);
  expect(held!.signal.reason.message).toContain('holdMs');
  expect(await isFree(t.other, 'a')).toBe(true);
  await rejects(held![Symbol.asyncDispose](), 'lock-lost', 'holdMs');
  await early![Symbol.asyncDispose]();
});

it.each([
  ['released', 300, 300],
  ['forgotten', 60_000, 1_500],
])('close() drains a handle that is %s', async (_, releaseMs, closedMs) => {
  const t = rig();
  const held = await t.store.acquire('a');
  void t.sleep(releaseMs).then(held.release);
  const closing = t.store.close({ drainMs: 1_000, graceMs: 500 }).then(t.now);
  await t.pass(200);
  expect([held.signal.aborted, await isFree(t.other, 'a')]).toEqual([false, false]);
  expect(await t.within(2_000, closing)).toBe(closedMs);
  expect(await isFree(t.other, 'a')).toBe(true);
});

it('invalid names and options are rejected', async () => {
  const { store } = rig();
  await rejects(store.acquire([]), 'invalid-config', '1 to 100');
  await rejects(store.acquire(numbers(101).map(String)), 'invalid-config', '101');
  await rejects(store.acquire(['a', '']), 'invalid-name', 'empty');
  await rejects(store.acquire('a', { holdMs: 0 }), 'invalid-config', 'holdMs');
  await rejects(store.acquire('a', { ttlMs: 1 } as never), 'invalid-config', 'ttlMs');
});

it('a workflow may acquire only inside a step, and the handler of a queue anywhere', async () => {
  const t = rig();
  const attempt = async () => {
    try {
      await t.store.get('k');
      await (await t.store.acquire('a')).release();
      return 'held';
    } catch (error) {
      return Object(error).code;
    }
  };
  const flow = t.store.workflow('w');
  void t.queue.work(attempt);
  void flow.work(async (_, run) => {
    const outcomes = [await attempt(), await run.step('s', attempt), await attempt()];
    await run.sleep('nap', 10);
    return [...outcomes, await attempt(), ...(await run.map('m', [1], attempt))];
  });
  const [run, item] = [await flow.push(1), await t.queue.push(1)];
  const rejected = 'invalid-config';
  expect(await t.within(1_000, flow.result(run))).toEqual([
    rejected,
    'held',
    rejected,
    rejected,
    rejected,
  ]);
  expect([await t.queue.result(item), await attempt()]).toEqual(['held', 'held']);
});
