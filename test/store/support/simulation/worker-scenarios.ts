/** Scenarios for hung handlers, poison items, drains and the order of starts. */
import { expect } from 'vitest';
import { json, type Store } from '../../../../src/store.ts';
import { forever, items, numbers } from '../rig.ts';
import { all } from '../virtual-cluster.ts';
import { patient, type Scenario, sorted } from './scenario-world.ts';

export const abandonedHandlers: Scenario = async (w) => {
  const options = { attempts: 100, retryMs: 10, visibilityMs: 2_000, abandonAfterMs: 3_000 };
  const hung = new Set<number>();
  w.deploy((store) => {
    const slots = new Set<{ freeAtMs: number }>();
    void store.queue('q', json<number>(), options).work(
      async (value, { signal, writes }) => {
        const taken = [...slots].filter(({ freeAtMs }) => freeAtMs > w.now() + 1);
        w.require(taken.length < 2, `item ${value} took a slot before it was abandoned`);
        const slot = { freeAtMs: Number.POSITIVE_INFINITY };
        slots.add(slot);
        signal.addEventListener('abort', () => (slot.freeAtMs = w.now() + options.abandonAfterMs));
        const hangs = value % 3 > 0 && !hung.has(value);
        hung.add(value);
        if (!hangs) await w.linger(300);
        else await (value % 3 === 1 ? forever() : w.cluster.sleep(8_000));
        slots.delete(slot);
        writes.put(w.key(hangs ? 'late' : 'done'), `${value}`);
      },
      { concurrency: 2 },
    );
  });
  const queue = w.operator.queue('q');
  await queue.pushMany(items(30));
  await w.suffer();
  // More of these items hang forever than the workers have slots. Crashes have ended by now, so
  // only abandoning a handler can free a slot.
  await queue.pushMany(items(54).slice(30));
  await w.settle('q');
  await w.cluster.clock.advance(8_000);
  expect([sorted(await w.values('done')), await w.values('late')]).toEqual([numbers(54), []]);
};

export const crashIsolation: Scenario = async (w) => {
  const options = { attempts: 4, visibilityMs: Number.POSITIVE_INFINITY };
  const poison = -1;
  const suspects = new Set<number>();
  const runningOn = new Map<Store, Set<number>>();
  const runsSuspect = (store: Store) => [...runningOn.get(store)!].some((id) => suspects.has(id));
  const lastAttempts = new Set<number>();
  const runsLast = (store: Store) => [...runningOn.get(store)!].some((id) => lastAttempts.has(id));
  let startsBesideSuspects = 0;
  w.deploy((store) => {
    const running = new Set<number>();
    runningOn.set(store, running);
    void store.queue('q', json<number>(), options).work(
      async (value, { attempt, writes }) => {
        running.add(value);
        if (attempt === options.attempts) lastAttempts.add(value);
        w.require(running.size === 1 || !runsLast(store), `a last attempt runs in ${[...running]}`);
        w.require(!w.instances.every(runsLast), 'last attempts occupy every worker');
        if (!suspects.has(value) && w.instances.some(runsSuspect)) startsBesideSuspects++;
        await w.cluster.sleep(value === poison ? 100 : 1_000 + w.random.below(2_000));
        if (value === poison) {
          for (const each of running) suspects.add(each);
          w.crash(store);
        }
        running.delete(value);
        writes.put(w.key('done'), `${value}`);
      },
      { concurrency: 5 },
    );
  });
  const queue = w.operator.queue('q');
  await queue.pushMany([{ value: poison }, ...items(20)]);
  let count = 20;
  w.repeat(1_000, () => queue.push(count++));
  await w.suffer({ crashes: false });
  await w.settle('q');
  expect(await all(queue.failed())).toMatchObject([{ value: poison, attempts: options.attempts }]);
  expect(sorted(await w.values('done'))).toEqual(numbers(count));
  expect(suspects.size).toBeGreaterThan(1);
  expect(startsBesideSuspects).toBeGreaterThan(5);
};

export const drains: Scenario = async (w) => {
  const drainMs = 5_000;
  const drainers = new Map<Store, () => Promise<unknown>>();
  const calls = new Map<number, AbortSignal[]>();
  const isEndless = (value: number): boolean => value === 0 && w.isFaulty;
  let finishedInDrain = 0;
  w.deploy((store) => {
    let sinceMs = Number.POSITIVE_INFINITY;
    const stop = new AbortController();
    const queue = store.queue('q', json<number>(), { visibilityMs: Number.POSITIVE_INFINITY });
    const worker = queue.work(
      async (value, { signal, writes }) => {
        w.require(sinceMs > w.now(), `item ${value} started during a drain`);
        const earlier = calls.get(value) ?? [];
        calls.set(value, [...earlier, signal]);
        w.require(
          earlier.every(({ reason }) => value === 0 || reason?.code === 'lock-lost'),
          `item ${value} ran again`,
        );
        signal.addEventListener('abort', () => {
          const isDue = signal.reason.code === 'lock-lost' || w.now() >= sinceMs + drainMs - 1;
          w.require(isDue, `item ${value} was aborted before the end of the drain`);
        });
        do await w.linger(1_500);
        while (isEndless(value) && !signal.aborted);
        signal.throwIfAborted();
        if (sinceMs < w.now()) finishedInDrain++;
        writes.put(w.key('done'), `${value}`);
      },
      { concurrency: 2, signal: stop.signal, drainMs },
    );
    drainers.set(store, () => {
      sinceMs = w.now();
      if (w.random.below(2) === 0) return store.close({ drainMs });
      stop.abort();
      return worker.then(() => store.close());
    });
  });
  await w.operator.queue('q').pushMany(items(150));
  w.repeat(2_000, async (round) => {
    await w.linger(1_000);
    const startedMs = w.now();
    const closed = drainers.get(w.instances[round % 3]!)!();
    w.restart(round % 3);
    await closed;
    w.require(w.now() - startedMs < drainMs + 10_000, 'a drain outlasted its limit');
  });
  await w.suffer({ crashes: false });
  await w.settle('q');
  expect(sorted(await w.values('done'))).toEqual(numbers(150));
  expect(finishedInDrain).toBeGreaterThan(0);
};

export const dueOrder: Scenario = async (w) => {
  const options = { attempts: 100, concurrency: 2 };
  const starts: { id: string; token: number; isResumed: boolean }[] = [];
  w.deploy((store) => {
    void store.queue('q', json<number>(), options).work(async (runAt, run) => {
      w.require(w.now() >= runAt - 1, `item ${run.id} started before its runAt`);
      const isResumed = starts.some(({ id }) => id === run.id);
      starts.push({ id: run.id, token: run.fencingToken, isResumed });
      // The sleep outlasts any delay that faults add to suspending the run: the item cannot become
      // due before it is suspended.
      if (run.id.endsWith('0')) await run.sleep('nap', 8_000);
      await w.linger(1_500);
    });
  });
  const queue = w.operator.queue('q');
  const dueMs = new Map<string, number>();
  w.repeat(1_000, (round) => {
    const runAt = Math.round(w.now()) + w.random.below(3) * w.random.below(4_000);
    dueMs.set(`${round}`, runAt);
    return queue.push(runAt, { id: `${round}`, runAt });
  });
  // These pushes may be retried for long, which delays their items, so their order is not checked.
  w.repeat(5_000, (round) => {
    const runAt = w.now() + w.random.below(20_000);
    return w.caller.queue('q').push(runAt, { id: `slow ${round}`, runAt, ...patient });
  });
  await w.suffer();
  await w.settle('q');
  const completed = new Map((await all(queue.list('completed'))).map((item) => [item.id, item]));
  expect([...dueMs.keys()].filter((id) => !completed.has(id))).toEqual([]);
  // Check only first attempts: an item that was running during a crash is retried out of order.
  const order = starts
    .filter(({ id }) => dueMs.has(id) && completed.get(id)!.attempts === 1)
    .sort((a, b) => a.token - b.token)
    .map(({ id, isResumed }) =>
      isResumed ? +completed.get(id)!.steps[0]!.wakeAt! : dueMs.get(id)!,
    );
  expect(order.length).toBeGreaterThan(40);
  // Allow 2 ms for rounding: cluster time is in whole milliseconds, and the test's clock is not.
  expect(order.filter((ms, at) => ms > order[at + 1]! + 2)).toEqual([]);
};
