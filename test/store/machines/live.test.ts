/** Live queries, and the limits on waiting queries and change listeners. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, vi } from 'vitest';
import { machine, map } from '../../../src/store.ts';
import { bankRig, local } from '../support/machine-rig.ts';
import { forever, numbers, rejects, rig } from '../support/rig.ts';

async function open() {
  const t = rig();
  const runs: unknown[] = [];
  const context = new AsyncLocalStorage();
  const definition = machine({
    state: { seats: map() },
    commands: { set: ({ seats }, [seat, value]: [number, unknown]) => void seats.set(seat, value) },
    queries: {
      seat({ seats }, seat: number) {
        runs.push(seat);
        if (seats.get(seat) === 'broken') throw new RangeError('broken');
        return seats.get(seat);
      },
      linked: ({ seats }) => seats.get(Number(seats.get(0) ?? 1)),
      sum: ({ seats }, count: number) =>
        numbers(count).reduce((sum, at) => sum + Number(seats.get(at) ?? 0), 0),
      size: ({ seats }) => seats.size,
      user: ({ seats }) => [seats.size, context.getStore()],
    },
  });
  const [a, b] = [await t.store.machine('m', definition), await t.other.machine('m', definition)];
  const set = (seat: number, value: unknown) => t.within(0, b.commands.set([seat, value]));
  return { ...t, a, b, set, runs, context, definition };
}

function watch(view: AsyncIterable<unknown>) {
  const seen: unknown[] = [];
  const ended = (async () => {
    for await (const value of view) seen.push(value);
  })();
  ended.catch(() => {});
  return { seen, ended };
}

describe('a live query', () => {
  it('runs only for what it has read, and yields only a different result', async () => {
    const t = await open();
    const [seat, size] = [watch(t.a.live.seat(1)), watch(t.a.live.size())];
    await t.pass(0);
    for (const [at, value] of [
      [2, 'x'],
      [1, 'ada'],
      [1, 'ada'],
      [1, 'bob'],
    ] as const)
      await t.set(at, value);
    expect([seat.seen, size.seen, t.runs.length]).toEqual([
      [undefined, 'ada', 'bob'],
      [0, 1, 2],
      4,
    ]);
  });

  it('runs again every ten seconds while it has viewers, so it follows the clock', async () => {
    const t = rig();
    const closesMs = t.store.now().getTime() + 25_000;
    const isOpen = vi.fn(() => t.store.now().getTime() < closesMs);
    const shop = await t.store.machine(
      'm',
      machine({ state: {}, commands: {}, queries: { isOpen } }),
    );
    const left = new AbortController();
    const { seen } = watch(shop.live.isOpen(undefined, { signal: left.signal }));
    await t.pass(29_999);
    expect([seen, isOpen.mock.calls.length]).toEqual([[true], 3]);
    await t.pass(1);
    expect(seen).toEqual([true, false]);
    left.abort();
    await t.pass(5_000);
    watch(shop.live.isOpen());
    await t.pass(9_999);
    expect(isOpen).toHaveBeenCalledTimes(5);
    await t.pass(7 * 86_400_000);
    expect(isOpen.mock.calls.length).toBeLessThan(2_000);
  });

  const { Date: KeptDate } = globalThis;
  it.each<[string, () => unknown, number]>([
    ['Date.now()', () => Date.now(), 30],
    ['Temporal.Now', () => Temporal.Now.instant().epochMilliseconds, 30],
    ['new Date()', () => new Date(), 30],
    ['Date()', () => Date(), 30],
    ['now() of a kept Date', () => KeptDate.now(), 30],
    ['a given date', () => new Date(Date.parse('2020-01-01')), 1],
    ['nothing', () => 1, 1],
  ])('that reads %s runs at its interval while idle', async (_, read, runs) => {
    const t = rig();
    const query = vi.fn(read);
    const definition = machine({ state: {}, commands: {}, queries: { query } });
    watch((await t.store.machine('m', definition)).live.query());
    for (const _ of numbers(299)) await t.pass(1_000);
    expect(query).toHaveBeenCalledTimes(runs);
    await t.pass(1_000);
    expect(query).toHaveBeenCalledTimes(runs + 1);
    expect(Date).toBe(KeptDate);
  });

  it('follows a read set that moves, and one that is too large to keep', async () => {
    const t = await open();
    const [linked, sum] = [watch(t.a.live.linked()), watch(t.a.live.sum(2_500))];
    await t.pass(0);
    for (const [at, value] of [
      [0, 2_400],
      [2_400, 5],
      [1, 7],
    ] as const)
      await t.set(at, value);
    expect([linked.seen, sum.seen]).toEqual([
      [undefined, 5],
      [0, 2_400, 2_405, 2_412],
    ]);
  });

  it('is shared by viewers and handles, who cannot change its result or lend it their context', async () => {
    const t = await open();
    const second = await t.store.machine('m', t.definition);
    await t.set(1, { tags: ['a'] });
    await t.set(2, { since: new Date(5) });
    const views = [1, 2].flatMap((seat) => [
      watch(t.a.live.seat(seat)),
      watch(second.live.seat(seat)),
    ]);
    const user = t.context.run('ada', () => watch(t.a.live.user()));
    await t.pass(0);
    const [frozen, , copy, other] = views.map(({ seen }) => Object(seen[0]));
    expect(() => frozen.tags.push('b')).toThrow(TypeError);
    copy.since.setTime(6);
    expect([t.runs, other]).toEqual([[1, 2], { since: new Date(5) }]);
    await t.context.run('bob', () => t.within(0, t.a.commands.set([3, 0])));
    t.context.disable();
    expect(user.seen).toEqual([
      [2, undefined],
      [3, undefined],
    ]);
  });

  it('gives a slow viewer the latest result, unless that is the one it has', async () => {
    const t = await open();
    const view = t.a.live.seat(1);
    await view.next();
    for (const value of numbers(5)) await t.a.commands.set([1, value]);
    expect(await view.next()).toEqual({ done: false, value: 4 });
    for (const value of [9, 4]) await t.set(1, value);
    const [next, last] = [view.next(), view.next()];
    await t.pass(0);
    await t.set(1, 5);
    await view.return!();
    expect([await next, await last]).toEqual([
      { done: false, value: 5 },
      { done: true, value: undefined },
    ]);
  });

  it('starts and goes on in an outage, and runs again after a deletion', async () => {
    const t = await open();
    await t.set(1, 'ada');
    t.cluster.setConnected(t.store, false);
    const { seen } = watch(t.a.live.seat(1));
    await t.pass(0);
    await t.set(1, 'bob');
    await t.pass(30_000);
    expect(seen).toEqual(['ada']);
    t.cluster.setConnected(t.store, true);
    await t.pass(10_000);
    await t.within(1_000, t.other.deleteMachine('m'));
    await t.set(1, 'eve');
    expect(seen).toEqual(['ada', 'bob', undefined, 'eve']);
  });

  it('ends only its own iterators if it throws, and can be started again', async () => {
    const t = await open();
    const [one, two, size] = [
      watch(t.a.live.seat(1)),
      watch(t.a.live.seat(1)),
      watch(t.a.live.size()),
    ];
    await t.pass(0);
    await t.set(1, 'broken');
    for (const { ended } of [one, two]) await expect(ended).rejects.toBeInstanceOf(RangeError);
    await t.set(1, 'ada');
    await t.set(2, 'bob');
    expect([(await t.a.live.seat(1).next()).value, size.seen]).toEqual(['ada', [0, 1, 2]]);
  });

  it('says what to do if it returns an iterator', async () => {
    const definition = machine({
      state: { seats: map() },
      commands: {},
      queries: { sold: ({ seats }) => seats.keys() },
    });
    const { live } = await rig().store.machine('m', definition);
    await expect(live.sold().next()).rejects.toThrow('cannot return an iterator: spread it');
  });

  it('ends quietly, and then runs no more', async () => {
    const t = await open();
    const [stop, second] = [new AbortController(), await t.store.machine('m', t.definition)];
    const views = [
      t.a.live.seat(1, { signal: stop.signal }),
      second.live.seat(2),
      t.b.live.seat(3),
    ].map(watch);
    for await (const _ of t.a.live.seat(4)) break;
    t.a.live.seat(5);
    await t.pass(0);
    stop.abort();
    await Promise.all([second.close(), t.other.close()]);
    const late = [t.a.live.seat(1, { signal: stop.signal }), second.live.seat(2)].map(watch);
    await Promise.all([...views, ...late].map(({ ended }) => ended));
    for (const seat of numbers(6)) await t.within(0, t.a.commands.set([seat, 1]));
    expect([t.runs.sort(), late.flatMap(({ seen }) => seen)]).toEqual([[1, 2, 3, 4], []]);
  });

  it('rejects an unknown option, and an input that cannot be compared', async () => {
    const { a } = await open();
    await rejects(() => a.live.size(undefined, { timeoutMs: 1 } as never), 'invalid-config');
    await rejects(() => a.live.seat((() => 1) as never), 'unsupported-value');
  });
});

/** Each reading of the clock takes 3 ms, so every run uses up a slice. */
function slowDown({ cluster: { clock } }: Pick<ReturnType<typeof rig>, 'cluster'>) {
  let nowMs = clock.monotonicMs();
  return vi.spyOn(clock, 'monotonicMs').mockImplementation(() => (nowMs += 3));
}

it('lets a command and a query overtake the runs of many live queries', async () => {
  const t = await open();
  slowDown(t);
  for (const seat of numbers(200)) watch(t.a.live.seat(seat));
  await Promise.all([t.a.commands.set([-1, 0]), t.a.queries.size()]);
  expect(t.runs.length).toBeLessThan(50);
  await t.pass(0);
  expect(t.runs).toHaveLength(200);
});

it("takes one slice in each of the host's turns, until its tasks are overdue", async () => {
  const t = await open();
  const { clock } = t.cluster;
  const runsAtSlices: number[] = [];
  const nextSlice = clock.nextSlice.bind(clock);
  vi.spyOn(clock, 'nextSlice').mockImplementation((callback) => {
    runsAtSlices.push(t.runs.length);
    nextSlice(callback);
  });
  slowDown(t);
  for (const seat of numbers(200)) watch(t.a.live.seat(seat));
  await t.pass(0);
  expect(runsAtSlices[0]).toBeGreaterThan(5);
  expect(runsAtSlices[0]).toBeLessThan(50);
});

it('ends the wait of a query for its turn by its timeout or signal, and never runs it', async () => {
  const t = await open();
  slowDown(t);
  const stop = new AbortController();
  const crowd = numbers(50).map(() => t.a.queries.seat(0, local));
  const late = t.a.queries.seat(1, { ...local, timeoutMs: 1 });
  const unwanted = t.a.queries.seat(2, { ...local, signal: stop.signal });
  await crowd[0];
  stop.abort();
  await Promise.all([rejects(late, 'timeout', 'its turn'), rejects(unwanted, 'aborted')]);
  expect(t.runs.length).toBeLessThan(50);
  await t.within(0, Promise.all(crowd));
  expect(new Set(t.runs)).toEqual(new Set([0]));
});

describe('onChange()', () => {
  it('calls a pending listener again once it has settled', async () => {
    const t = await bankRig();
    const seen: number[] = [];
    t.a.onChange(async () => {
      seen.push(await t.a.queries.count(undefined, local));
      await t.sleep(100);
    });
    for (const _ of numbers(5)) await t.within(1, t.b.commands.add());
    await t.pass(200);
    expect(seen).toEqual([1, 5]);
  });

  it('waits at most five seconds for one that hangs, and not after it has unsubscribed', async () => {
    const t = await bankRig();
    const timesMs: number[] = [];
    const stop = t.a.onChange(() => timesMs.push(t.now()) && forever());
    for (const _ of numbers(44)) await t.within(500, t.b.commands.add());
    stop();
    await t.pass(10_000);
    expect(timesMs.map((ms) => (ms - timesMs[0]!) / 1000)).toEqual([0, 1, 3, 6, 10, 15, 20]);
  });
});
