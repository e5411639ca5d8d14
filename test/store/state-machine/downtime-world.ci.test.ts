/**
 * How the downtime of a whole cluster counts towards timers, on simulated members with separate
 * wall clocks.
 */
import { expect, it } from 'vitest';
import { awaitItems } from '../../../src/primitives/queue/awaiting.ts';
import { itemOutcomes } from '../../../src/primitives/queue/inspect.ts';
import { MembershipWorld, peersOf } from '../support/simulation/membership-world.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

async function stopFor(w: MembershipWorld, names: string, durationMs: number): Promise<void> {
  for (const name of names) w.world.node(name).crash({ power: 'lost' });
  for (let leftMs = durationMs; leftMs > 0; leftMs -= 30_000) await w.pass(30_000);
}

/** Returns how many minutes a restart took off a delay of ten hours. */
async function minutesCounted(names: string, whileRunning: Jumps, whileStopped: Jumps) {
  const w = new MembershipWorld();
  const jump = (jumps: Jumps): void => {
    for (const [name, ms] of Object.entries(jumps)) w.world.node(name).clocks.jumpWall(ms);
  };
  const [first] = await w.cluster(names);
  const id = await w.run(first!.store.queue('q').push(1, { delayMs: 10 * hourMs }));
  jump(whileRunning);
  await w.pass(31_000);
  await w.pass(31_000);
  await stopFor(w, names, hourMs);
  jump(whileStopped);
  const { store } = (await w.cluster(names))[0]!;
  await w.run(store.put('key', 'value'));
  const { dueAt } = (await w.run(store.queue('q').get(id)))!;
  return Math.round((10 * hourMs - (dueAt!.getTime() - store.now().getTime())) / minuteMs) - 1;
}

type Jumps = Readonly<Record<string, number>>;

it.each<[string, string, Jumps, Jumps, number]>([
  ['three members', 'abc', {}, {}, 60],
  [
    'clocks that were changed while running',
    'abc',
    { a: hourMs, b: 2 * hourMs, c: -hourMs },
    {},
    60,
  ],
  ['the first clock ahead', 'abc', {}, { a: 5 * hourMs }, 60],
  ['the second clock ahead', 'abc', {}, { b: 5 * hourMs }, 60],
  ['the third clock ahead', 'abc', {}, { c: 5 * hourMs }, 60],
  ['all clocks set back', 'abc', {}, { a: -2 * hourMs, b: -2 * hourMs, c: -2 * hourMs }, 0],
  ['a single member, whose clock is trusted', 'a', {}, { a: hourMs }, 120],
])(
  "the time during which all members were stopped counts towards a queue item's delay, with %s",
  async (_, names, whileRunning, whileStopped, minutes) => {
    expect(await minutesCounted(names, whileRunning, whileStopped)).toBe(minutes);
  },
);

it('cluster downtime counts once towards TTLs and rate-limit windows, and not towards keys written after the restart', async () => {
  const w = new MembershipWorld();
  const before = (await w.cluster('abc'))[0]!.store;
  const limit = { points: 1, perMs: 20 * minuteMs };
  await w.run(before.put('short', 'value', { ttlMs: 20 * minuteMs }));
  await w.run(before.put('long', 'value', { ttlMs: 40 * minuteMs }));
  await w.run(before.limit('key', limit));
  await w.pass(1_000);
  await stopFor(w, 'abc', 30 * minuteMs);
  const after = (await w.cluster('abc'))[1]!.store;
  await w.run(after.put('new', 'value', { ttlMs: 5 * minuteMs }));
  expect(await w.run(after.limit('key', limit))).toMatchObject({ allowed: true });
  await stopFor(w, 'abc', 0);
  const { store } = (await w.cluster('abc'))[2]!;
  const values = await w.run(Promise.all(['short', 'long', 'new'].map((key) => store.get(key))));
  expect(values).toEqual([undefined, 'value', 'value']);
});

it('the first reads after a restart miss the keys that have expired meanwhile, on every member', async () => {
  const w = new MembershipWorld();
  const before = (await w.cluster('abc'))[0]!.store;
  const keys = Array.from({ length: 3_000 }, (_, at) => `visit/${at}`);
  await w.run(Promise.all(keys.map((key) => before.put(key, '', { ttlMs: minuteMs }))));
  for (const at of [0, 1, 2]) await w.run(before.put(`code/${at}`, '', { ttlMs: 2 * minuteMs }));
  await w.pass(1_000);
  await stopFor(w, 'abc', 3 * minuteMs);
  const peers = peersOf('abc');
  const reads = peers.map(async ({ name }, at) => {
    const { store } = await w.start(name, { peers });
    return Promise.all([store.get(`code/${at}`), Array.fromAsync(store.entries({ limit: 1 }))]);
  });
  expect(await w.run(Promise.all(reads))).toEqual(Array(3).fill([undefined, []]));
});

it('cluster downtime does not time out the item that a connected worker is running', async () => {
  const w = new MembershipWorld();
  await w.cluster('a');
  const store = await w.connect('a', { sessionTtlMs: 2 * hourMs });
  const queue = store.queue('q', undefined, { attempts: 1, visibilityMs: 10 * minuteMs });
  const id = await w.run(queue.push(1));
  let finish = (): void => {};
  void queue.work(() => new Promise<void>((resolve) => (finish = resolve)));
  await w.pass(2_000);
  await stopFor(w, 'a', 0);
  // The member's clock says that the stop took an hour.
  w.world.node('a').clocks.jumpWall(hourMs);
  await w.cluster('a');
  await w.pass(10_000);
  expect(await w.run(queue.get(id))).toMatchObject({ state: 'running', attempts: 1 });
  finish();
  await w.pass(2_000);
  expect(await w.run(queue.get(id))).toMatchObject({ state: 'completed' });
});

it('keeps an awaited result and a pending onCancelled call through eight days of cluster downtime', async () => {
  const w = new MembershipWorld();
  const { store: before } = (await w.cluster('a'))[0]!;
  const stop = new AbortController();
  const seen: unknown[] = [];
  const onCancelled = ({ id }: { id: string }) => seen.push(id);
  const queue = before.queue('q', undefined, { keepCompleted: { count: 0 } });
  void queue.work(() => {}, { onCancelled, signal: stop.signal });
  await w.pass(1_000);
  stop.abort();
  await w.run(queue.push(1, { id: 'a', delayMs: hourMs }));
  const awaited = { queue: 'q', ids: ['a'] };
  const { value: tickets } = await w.run(before.core.executor.run(awaitItems, awaited));
  await w.run(queue.cancel('a'));
  await stopFor(w, 'a', 0);
  w.world.node('a').clocks.jumpWall(8 * 24 * hourMs);
  const { store } = (await w.cluster('a'))[0]!;
  await w.pass(5_000);
  const { value } = await w.run(store.core.executor.run(itemOutcomes, { ...awaited, tickets }));
  void store.queue('q').work(() => {}, { onCancelled });
  await w.pass(2_000);
  expect([value.outcomes[0]!.state, seen]).toEqual(['cancelled', ['a']]);
});
