/** Transactions of one store that conflicted on a key retry one after another. */
import { describe, expect, it } from 'vitest';
import { json } from '../../../src/store.ts';
import { forever, numbers, rejects, rig } from '../support/rig.ts';
import { modes } from '../support/virtual-cluster.ts';

function counters(mode: (typeof modes)[number] = 'native') {
  const t = rig(mode);
  const keys = t.store.keyspace('n/', json<number>());
  const runs = { count: 0 };
  /** @param during is awaited in each run, after the reads */
  const add = (names: string[], during = (_run: number): unknown => 0, options = {}) => {
    let run = 0;
    return keys.transaction(async (txn) => {
      runs.count++;
      await txn.get('shared');
      for (const name of names) txn.put(name, ((await txn.get(name)) ?? 0) + 1);
      await during(++run);
      return t.now();
    }, options);
  };
  return { ...t, keys, runs, add };
}

describe.each(modes)('in %s mode', (mode) => {
  it('a burst on one key runs each callback twice', async () => {
    const t = counters(mode);
    await t.within(100, Promise.all(numbers(100).map(() => t.add(['a']))));
    expect([await t.keys.get('a'), t.runs.count]).toEqual([100, 199]);
  });

  it('transactions that take their keys in different orders do not wait for each other forever', async () => {
    const t = counters(mode);
    const pairs = ['ab', 'ba', 'bc', 'ca'];
    await t.within(100, Promise.all(numbers(40).map((at) => t.add([...pairs[at % 4]!]))));
    expect([await t.keys.get('a'), t.runs.count < 80]).toEqual([30, true]);
  });
});

it('a key that transactions only read does not put them in one line', async () => {
  const t = counters();
  const calls = [...'aabb'].map((name) => t.add([name], () => t.sleep(100)));
  expect(await t.within(1_000, Promise.all(calls))).toEqual([100, 200, 100, 200]);
});

it.each([
  ['a second', {}, 1_000],
  ['half of its timeoutMs', { timeoutMs: 600 }, 300],
])('a retry waits for a callback that hangs for at most %s', async (_, options, atMs) => {
  const t = counters();
  void t.add(['a']);
  t.add(['a'], (run) => run > 1 && forever()).catch(() => {});
  expect(await t.within(2_000, t.add(['a'], undefined, options))).toBe(atMs);
});

it("a retry waits for many callbacks that hang for at most the store's timeout", async () => {
  const t = counters();
  for (const _ of numbers(30)) t.add(['a'], (run) => run > 1 && forever()).catch(() => {});
  expect(await t.within(11_000, t.add(['a']))).toBe(10_000);
});

it('a transaction that is aborted or throws gives up its place at once', async () => {
  const t = counters();
  const stop = new AbortController();
  void t.add(['a']);
  const thrown = t.add(['a'], (run) => run > 1 && t.sleep(100).then(() => Promise.reject('bad')));
  const aborted = t.add(['a'], undefined, { signal: stop.signal });
  const outcomes = Promise.all([thrown.catch(String), rejects(aborted, 'aborted'), t.add(['a'])]);
  await t.pass(50);
  stop.abort();
  expect(await t.within(100, outcomes)).toMatchObject(['bad', {}, 100]);
});

it('callers that start new transactions all the time do not starve one that retries', async () => {
  const t = counters();
  let isDone = false;
  const hurry = async (): Promise<void> => {
    while (!isDone) await t.add(['a'], () => t.sleep(10));
  };
  const hurrying = hurry();
  expect(
    await t.within(
      500,
      t.add(['a'], () => t.sleep(50)),
    ),
  ).toBeLessThan(200);
  isDone = true;
  await t.within(100, hurrying);
});
