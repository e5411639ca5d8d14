/** The rule for stopping, on virtual time. `stopping.ci.test.ts` runs rows of the table on real members. */
import { describe, expect, it } from 'vitest';
import { drainMsDefault } from '../../../src/store/runtime/core.ts';
import { type ItemRun, memoryStore, PermanentError, type WorkflowRun } from '../../../src/store.ts';
import { forever, rejects, rig as undrained, whenAborted } from '../support/rig.ts';
import { type Cell, cells, handlerOf, kinds } from '../support/stopping-table.ts';

/** With the drain that a real store has. */
function rig(...args: Parameters<typeof undrained>) {
  const t = undrained(...args);
  t.store.core.drainMsDefault = drainMsDefault;
  return t;
}

type Rig = ReturnType<typeof rig>;

async function loop(t: Rig, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) await t.sleep(50);
}

/** Resolves just after the signals have fired. A lost session's lease still exists then. */
async function interrupt(t: Rig, cause: Cell['cause'], stop: AbortController): Promise<void> {
  if (cause === 'lost session') {
    t.cluster.setConnected(t.store, false);
    const session = t.store.core.sessions.live!;
    while (!session.lost.aborted) await t.pass(50);
    return t.cluster.setConnected(t.store, true);
  }
  if (cause === 'shutdown') void t.store.close();
  else stop.abort();
  await t.pass(3_010);
}

it.each(cells)('$kind, $cause: one that $reaction', async (cell) => {
  const t = rig();
  const [stop, fired] = [new AbortController(), Promise.withResolvers<void>()];
  const { state, handler } = handlerOf(cell, { ...t, interrupted: fired.promise });
  const [start, trigger] = kinds[cell.kind];
  void start(t.store, handler, stop.signal);
  await t.pass(100);
  await trigger(t.store);
  await t.pass(500);
  expect(state.calls).toBe(1);
  await interrupt(t, cell.cause, stop);
  fired.resolve();
  await t.pass(500);
  void start(t.other, handler, new AbortController().signal);
  await t.pass(30_000);

  const calls = cell.runsAgain ? 2 : 1;
  expect(state.calls).toBe(calls);
  if (cell.kind !== 'lock()') expect(await t.other.get('call')).toBe(`${calls}`);
  expect(await t.other.queue('reports').size()).toBe(0);
  expect(await t.other.queue('rest').size()).toBe(cell.reaction === 'hands over' ? 1 : 0);
  if (cell.kind === 'hook') return;
  const item = await t.other.queue('jobs').get('item');
  if (item !== undefined) expect(item.state).toBe('completed');
  const attempts = item?.attempts ?? (await t.other.jobs())[0]!.last!.attempts;
  if (cell.cause !== 'lost session') expect(attempts).toBe(1);
  else if (cell.kind === 'job' || item === undefined) expect(attempts).toBe(calls);
});

const drained = cells.filter(
  ({ kind, cause, reaction }) =>
    reaction === 'ignores its signal' &&
    (cause === 'shutdown' || (cause === "worker's stop" && kind !== 'scheduled run')),
);

it.each(drained)('$kind, $cause: work that ends within the drain is done', async (cell) => {
  const t = rig();
  const [stop, ended] = [new AbortController(), Promise.withResolvers<void>()];
  const { state, handler } = handlerOf(cell, { ...t, interrupted: ended.promise });
  const [start, trigger] = kinds[cell.kind];
  void start(t.store, handler, stop.signal);
  await t.pass(100);
  await trigger(t.store);
  await t.pass(500);
  if (cell.cause === 'shutdown') void t.store.close();
  else stop.abort();
  await t.pass(2_900);
  ended.resolve();
  await t.pass(500);
  void start(t.other, handler, new AbortController().signal);
  await t.pass(30_000);
  expect(state.calls).toBe(1);
});

describe('the drain of close()', () => {
  it.each([
    [{}, 3_000, 5_000],
    [{ graceMs: 20_000 }, 3_000, 20_000],
    [{ graceMs: 1_000 }, 750, 1_000],
    [{ drainMs: 1_000 }, 1_000, 6_000],
    [{ drainMs: 0 }, 0, 5_000],
  ])('with %j signals after %d ms, and ends after %d', async (options, signalMs, endMs) => {
    const t = rig();
    void t.queue.work((_, { signal }) => {
      signal.onabort = () => t.seen.push(t.now() - startedMs);
      return forever();
    });
    await t.queue.push(1);
    await t.pass(100);
    const startedMs = t.now();
    void t.store.close(options).then(() => t.seen.push(t.now() - startedMs));
    await t.pass(30_000);
    expect(t.seen).toEqual([signalMs, endMs]);
  });

  it('is absent in memoryStore(), and so is that of work()', async () => {
    const store = memoryStore();
    const stop = new AbortController();
    const queue = store.queue('q');
    const working = queue.work((_, { signal }) => whenAborted(signal), { signal: stop.signal });
    await queue.push(1, { id: 'job' });
    await store.advance(10);
    stop.abort();
    await working;
    expect(await queue.get('job')).toMatchObject({ state: 'waiting', attempts: 0 });
    await store.close();
  });
});

/** Starts a job, and shuts its store down. */
async function shutDownDuring(t: Rig, handler: Parameters<Rig['queue']['work']>[0]) {
  void t.queue.work(handler);
  await t.queue.push(1, { id: 'job' });
  await t.pass(100);
  void t.store.close();
  await t.pass(6_000);
  return (await t.remote.get('job'))!;
}

it.each([
  ['takes its signal', true],
  ['does not', false],
])('lock() at a shutdown, if its callback %s', async (_, takes) => {
  const t = rig();
  const calls = ['one', ['a', 'b']].map((names) =>
    t.store.lock(names as string, (held) => (takes ? loop(t, held.signal) : t.sleep(3_500))),
  );
  await t.pass(100);
  void t.store.close();
  for (const call of calls) {
    const settled = t.within(6_000, call);
    if (takes)
      expect(await rejects(settled, 'closing', 'signal')).toHaveProperty('maybeApplied', true);
    else await settled;
  }
});

it("a caller's own signal voids neither lock() nor once()", async () => {
  const t = rig();
  const stop = new AbortController();
  const work = ({ signal }: { signal: AbortSignal }) => loop(t, signal).then(() => 'done');
  const calls = [
    t.store.lock('l', work, { signal: stop.signal }),
    t.store.once('o', work, { signal: stop.signal }),
  ];
  await t.pass(100);
  stop.abort();
  expect(await t.within(100, Promise.all(calls))).toEqual(['done', 'done']);
});

it.each([
  ['loops on the signal of a handle', 'waiting'],
  ['holds a handle without taking its signal', 'completed'],
  ['has released the handle whose signal it took', 'completed'],
])('a job that %s is %s', async (how, state) => {
  const t = rig();
  const item = await shutDownDuring(t, async () => {
    await using handle = await t.store.acquire('l');
    if (how.startsWith('loops')) return await loop(t, handle.signal);
    if (how.startsWith('has') && !handle.signal.aborted) await handle.release();
    await t.sleep(3_500);
  });
  expect(item.state).toBe(state);
});

it.each(['lead', 'lock'] as const)(
  'once() that reads the signal of %s() is not done',
  async (call) => {
    const t = rig();
    const work = ({ signal }: { signal: AbortSignal }) => t.store.once('o', () => loop(t, signal));
    (call === 'lead' ? t.store.lead('l', work) : t.store.lock('l', work)).catch(() => {});
    await t.pass(100);
    void t.store.close();
    await t.pass(6_000);
    expect(await t.other.once('o', () => 'again')).toBe('again');
  },
);

it('once() in code that a stopped job has left running is not done, for ten minutes', async () => {
  const t = rig();
  const stop = new AbortController();
  const later = (delayMs: number) =>
    t.sleep(delayMs).then(() => t.store.once(`${delayMs}`, () => 'done').catch(({ code }) => code));
  let calls: Promise<unknown>[] = [];
  const work = (_: unknown, { signal }: { signal: AbortSignal }) => {
    calls = [later(10_000), later(700_000)];
    return whenAborted(signal);
  };
  void t.queue.work(work, { signal: stop.signal });
  await t.queue.push(1);
  await t.pass(100);
  stop.abort();
  expect(await t.within(800_000, Promise.all(calls))).toEqual(['aborted', 'done']);
});

it('a step that finishes beside a void one is recorded, and finish() passes its result on', async () => {
  const t = rig();
  const work = (store: Rig['store'], send: (signal: AbortSignal) => unknown) =>
    void store
      .workflow('w')
      .work((_, run) =>
        Promise.all([
          run.step('charge', () => t.sleep(3_500).then(() => t.seen.push('charged'))),
          run.step('count', (step) => loop(t, step.signal).then(() => step.finish('some'))),
          run.step('send', ({ signal }) => send(signal)),
        ]),
      );
  work(t.store, (signal) => loop(t, signal).then(() => 'half'));
  await t.store.workflow('w').push(1, { id: 'run' });
  await t.pass(100);
  void t.store.close();
  await t.pass(6_000);
  work(t.other, () => 'all');
  expect(await t.within(1_000, t.other.workflow('w').result('run'))).toEqual([1, 'some', 'all']);
});

it.each(['returns', 'throws'])('postpone() keeps its delay if the handler then %s', async (how) => {
  const t = rig();
  const item = await shutDownDuring(t, async (_, run) => {
    await loop(t, run.signal);
    run.postpone(60_000);
    if (how === 'throws') throw run.signal.reason;
  });
  expect(item).toMatchObject({ state: 'delayed', attempts: 0 });
});

it.each(['returns', 'throws'])("a step's postpone() keeps its delay if it then %s", async (how) => {
  const t = rig();
  const handler = (_: unknown, run: ItemRun) =>
    run.step('call', async ({ signal, postpone }) => {
      if (t.seen.push('call') > 1) return;
      await loop(t, signal);
      postpone(60_000);
      if (how === 'throws') throw signal.reason;
    });
  await shutDownDuring(t, handler);
  void t.other.queue(t.queue.name).work(handler);
  await t.pass(30_000);
  expect(t.seen).toEqual(['call']);
  await t.pass(31_000);
  expect(t.seen).toEqual(['call', 'call']);
});

it('continueAsNew() after a loop that the signal has ended does not count', async () => {
  const t = rig();
  const handler = async (day: unknown, run: WorkflowRun) => {
    if (day === 'next') return;
    for (let page = 0; page < 3 && !run.signal.aborted; page++)
      await run.step('page', async ({ finish }) => {
        if (t.seen.length === 0) await loop(t, run.signal);
        return finish(t.seen.push(page));
      });
    await run.continueAsNew('next');
  };
  void t.store.workflow('w').work(handler);
  await t.store.workflow('w').push('first', { id: 'run' });
  await t.pass(100);
  void t.store.close();
  await t.pass(6_000);
  void t.other.workflow('w').work(handler);
  await t.within(1_000, t.other.workflow('w').result('run'));
  expect(t.seen).toEqual([0, 1, 2]);
});

it.each([
  [false, 'waiting'],
  [true, 'completed'],
])("a batch that stops at its leader's signal, with finish() %s, is %s", async (says, state) => {
  const t = rig();
  void t.store.lead('l', ({ signal }) =>
    t.queue.workBatch((_, run) => loop(t, signal).then(() => says && run.finish()), {
      signal,
      size: 1,
    }),
  );
  await t.queue.push(1, { id: 'job' });
  await t.pass(100);
  void t.store.close();
  await t.pass(6_000);
  expect(await t.remote.get('job')).toMatchObject({ state });
});

it('a failure before the signal uses its attempt, although its steps end after it', async () => {
  const t = rig();
  const item = await shutDownDuring(t, async (_, run) => {
    run.step('slow', () => t.sleep(3_500)).catch(() => {});
    await t.sleep(1_000);
    throw new PermanentError('broken');
  });
  expect(item.state).toBe('failed');
});

it('a scheduled run that stops its own schedule has finished', async () => {
  const t = rig();
  const job = t.store.schedule('s', '* * * * *', async ({ signal }) => {
    await job.stop();
    t.seen.push(signal.aborted);
  });
  await t.pass(61_000);
  expect([t.seen, (await t.other.jobs())[0]?.last?.attempts]).toEqual([[true], 1]);
});

describe('the log', () => {
  const texts = (t: Rig) => t.cluster.lines.map(({ text }) => text).join('\n');

  it.each(['with its writes', 'directly', 'in a listener', 'before its signal'])(
    'names finish() for a void job that has pushed after its signal: %s',
    async (how) => {
      const t = rig();
      const rest = t.store.queue('rest');
      await shutDownDuring(t, async (_, { signal, writes }) => {
        if (how === 'before its signal') await rest.push(1);
        if (how === 'in a listener') signal.onabort = () => void writes.push(rest, 1);
        await loop(t, signal);
        if (how === 'with its writes') writes.push(rest, 1);
        if (how === 'directly') await rest.push(1);
      });
      expect(texts(t).includes('finish()')).toBe(how !== 'before its signal');
    },
  );

  it.each([
    ['a step', false],
    ['a call', false],
    ['something else', true],
  ])('blames a handler that awaits %s after its signal: %s', async (what, isBlamed) => {
    const t = rig('native', {}, { timeoutMs: 60_000 });
    void t.queue.work(async (_, run) => {
      t.cluster.setConnected(t.store, false);
      if (what === 'a step') await run.sleep('s', 1);
      await (what === 'a call' ? t.store.put('k', 'v') : forever());
    });
    await t.remote.push(1);
    await t.pass(4_000);
    t.cluster.setConnected(t.store, isBlamed);
    await t.pass(20_000);
    expect(texts(t).includes('ignores its signal')).toBe(isBlamed);
  });
});
