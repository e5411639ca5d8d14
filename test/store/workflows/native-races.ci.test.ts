/** Races among steps, sleeps and waits, on queues and on workflows. */
import { describe, expect, it } from 'vitest';
import { type ItemRun, PermanentError, type Queue } from '../../../src/store.ts';
import { fail, forever, numbers, rig, whenAborted } from '../support/rig.ts';

type Handler = (run: ItemRun, t: ReturnType<typeof rig>) => unknown;

describe.each(['queue', 'workflow'] as const)('the worker of a %s', (kind) => {
  async function running(handler: Handler, early: readonly string[] = []) {
    const t = rig();
    const queue: Queue<number> =
      kind === 'queue' ? t.store.queue<number>('q') : t.store.workflow<number>('q');
    const send = (text: string) => t.remote.send('a', text.split(' ')[0]!, text);
    await queue.push(0, { id: 'a' });
    for (const text of early) await send(text);
    void queue.work((_, run) => handler(run, t));
    await t.pass(0);
    return { ...t, send, result: (withinMs = 0) => t.within(withinMs, queue.result('a')) };
  }

  it.each<[string, (run: ItemRun) => Promise<unknown>]>([
    ['sleep', (run) => run.sleep('limit', 1_000)],
    ['timeout', (run) => run.waitFor('never', { timeoutMs: 1_000 })],
    ['event', (run) => run.waitFor('stop')],
  ])(
    'continues the handler and aborts a hanging step when that step loses a Promise.race to a %s',
    async (_, rival) => {
      const t = await running(async (run, { seen, now }) => {
        const slow = run.step('slow', ({ signal }) =>
          whenAborted(signal).finally(() => seen.push('aborted')),
        );
        await Promise.race([slow, rival(run)]);
        return run.step('fallback', now);
      });
      await t.pass(1_000);
      await t.send('stop');
      const logged = t.cluster.lines.filter(({ text }) => !text.includes('use run.race()'));
      expect([await t.result(), t.seen, logged]).toEqual([1_000, ['aborted'], []]);
    },
  );

  it("discards a step's error and writes when the step finishes after the handler has returned", async () => {
    const t = await running(async (run, { sleep }) => {
      void run.step('fails', () => sleep(100).then(fail));
      void run.step('writes', ({ writes }) => sleep(100).then(() => writes.put('k', '')));
      for (const _ of numbers(2))
        await Promise.race([run.step('poll', forever), run.sleep('s', 10)]);
      return 'done';
    });
    expect(await t.result(20)).toBe('done');
    await t.pass(60_000);
    expect([await t.store.get('k'), t.logged()]).toEqual([undefined, []]);
  });

  it('uses no extra attempt for a sleep longer than the visibility timeout when a step that lost a race still hangs', async () => {
    const t = await running(async (run) => {
      await Promise.race([run.step('slow', forever), run.sleep('limit', 100)]);
      await run.sleep('long', 3_600_000);
      return run.attempt;
    });
    expect(await t.result(3_700_000)).toBe(1);
  });

  it('fails the item on a PermanentError without waiting for a step that lost a race', async () => {
    const t = await running(async (run, { seen }) => {
      const slow = run.step('slow', ({ signal }) =>
        whenAborted(signal).finally(() => seen.push('aborted')),
      );
      await Promise.race([slow, run.sleep('limit', 100)]);
      throw new PermanentError('too late');
    });
    await t.pass(100);
    expect([(await t.remote.get('a'))!.error, t.seen]).toEqual(['too late', ['aborted']]);
  });

  it.each<[string, (run: ItemRun) => Promise<unknown>, (run: ItemRun) => Promise<unknown>]>([
    ['a single wait', (run) => run.waitFor('e'), (run) => run.waitFor('e')],
    [
      'a round that tags its events',
      (run) => run.waitFor('e').then((event) => ({ event })),
      (run) => Promise.race([run.waitFor('e'), run.sleep('s', 100)]),
    ],
  ])(
    'redelivers an event that reached a waitFor() after it lost a race, when the handler next waits in %s',
    async (_, first, next) => {
      const t = await running(async (run, { sleep }) => {
        await Promise.race([first(run), run.sleep('s', 100)]);
        await run.step('remind', () => sleep(100));
        return next(run);
      });
      await t.pass(150);
      await t.send('e 1');
      expect(await t.result(200)).toBe('e 1');
    },
  );

  const collecting =
    (between: (run: ItemRun, at: number) => Promise<unknown>): Handler =>
    async (run) => {
      const waits: Promise<unknown>[] = [];
      for (const at of numbers(2)) {
        waits.push((async () => await run.waitFor('e'))());
        await between(run, at);
      }
      return Promise.all(waits);
    };
  const branching =
    (beside: (run: ItemRun, at: number) => Promise<unknown>): Handler =>
    (run) =>
      Promise.all(
        numbers(2).map(async (at) => {
          await run.sleep('start', 30 * at);
          return (await Promise.all([run.waitFor('e'), beside(run, at)]))[0];
        }),
      );

  const cart =
    (between: (run: ItemRun) => unknown): Handler =>
    async (run) => {
      const goods: unknown[] = [];
      for (;;) {
        const added = await Promise.race([run.waitFor('add'), run.waitFor('pay').then(() => null)]);
        if (added === null) return goods;
        goods.push(added);
        await between(run);
      }
    };
  const events = ['add 1', 'add 2', 'pay'];

  describe.each<[string, (run: ItemRun) => unknown]>([
    ['nothing', () => {}],
    ['a step', (run) => run.step('save', () => {})],
    ['a sleep', (run) => run.sleep('rest', 50)],
  ])('with %s between the iterations of a loop that races two waitFor() calls', (_, between) => {
    it.each([100, 0, 'at once', 'early'])(
      'delivers events to the latest waitFor(), not to those that lost earlier races (sent: %s)',
      async (gap) => {
        const t = await running(cart(between), gap === 'early' ? events : []);
        if (gap === 'at once') await Promise.all(events.map(t.send));
        for (const event of typeof gap === 'number' ? events : []) {
          await t.send(event);
          await t.pass(Number(gap));
        }
        expect(await t.result(200)).toEqual(['add 1', 'add 2']);
      },
    );
  });

  it.each<[string, (run: ItemRun) => Promise<unknown>]>([
    ['directly', (run) => run.waitFor('ok')],
    ['in an async function', async (run) => await run.waitFor('ok')],
  ])(
    'delivers an event to the latest waitFor() of a loop, not to earlier ones that lost races to sleeps, when waitFor() is called %s',
    async (_, wait) => {
      const t = await running(async (run) => {
        for (let round = 0; ; round++)
          if (await Promise.race([wait(run), run.sleep(`remind-${round}`, 100)])) return round;
      });
      await t.pass(1_550);
      await t.send('ok');
      expect(await t.result()).toBe(15);
      // A replay sends no command for the waits of earlier rounds.
      expect(t.sent('step')).toBeLessThan(50);
    },
  );

  it('delivers an event to the latest waitFor() of a loop, not to earlier ones that lost races to a timeout that throws', async () => {
    const t = await running(async (run) => {
      for (let round = 0; ; round++) {
        const timeout = run.sleep('timeout', 100).then(fail);
        if (await Promise.race([run.waitFor('ok'), timeout]).catch(() => false)) return round;
      }
    });
    await t.pass(350);
    await t.send('ok');
    expect(await t.result()).toBe(3);
  });

  it.each<[string, Handler]>([
    ['together', (run) => Promise.all([run.waitFor('e'), run.waitFor('e')])],
    [
      'with steps in between',
      async (run) => {
        const waits: Promise<unknown>[] = [];
        for (const _ of numbers(2)) {
          waits.push(run.waitFor('e').then((event) => event));
          await run.step('ask', () => {});
        }
        return Promise.all(waits);
      },
    ],
    ['in async functions, between steps', collecting(async (run) => run.step('ask', () => {}))],
    ['in async functions, between sleeps', collecting((run) => run.sleep('pace', 10))],
    ['in branches, beside a step', branching((run, at) => run.step(`ask-${at}`, () => {}))],
    ['in branches, beside a sleep', branching((run) => run.sleep('at-least', 10))],
    [
      'in two branches',
      (run) => Promise.all([run.waitFor('e'), run.sleep('s', 10).then(() => run.waitFor('e'))]),
    ],
    [
      'after a race whose loser is awaited again',
      async (run) => {
        const first = run.waitFor('e');
        await Promise.race([first, run.sleep('s', 10)]);
        return [await first, ...(await Promise.all([run.waitFor('e'), run.sleep('s', 0)]))].slice(
          0,
          2,
        );
      },
    ],
  ])('delivers events in order to concurrent waitFor() calls that began %s', async (_, handler) => {
    const t = await running(handler);
    for (const event of ['e 1', 'e 2']) {
      await t.pass(100);
      await t.send(event);
    }
    expect(await t.result()).toEqual(['e 1', 'e 2']);
  });
});

it('a worker sends no more requests per step when handlers have 40 steps than when they have 4', async () => {
  const entriesFor = async (steps: number): Promise<number> => {
    const t = rig();
    const queue = t.store.queue<number>('q');
    const ids = await queue.pushMany(numbers(10).map((value) => ({ value })));
    const work = async (_: number, run: ItemRun) => {
      for (const _ of numbers(steps)) await run.step('s', () => 'x'.repeat(30_000));
    };
    void queue.work(work, { concurrency: 10 });
    await Promise.all(ids.map((id) => queue.result(id)));
    expect(t.sent('step-result')).toBeGreaterThanOrEqual(steps);
    return t.sent('step-result') / steps;
  };
  expect(await entriesFor(40)).toBeLessThanOrEqual(await entriesFor(4));
});

it('a worker records sleeps in several requests when a handler starts 400 of them in one Promise.all', async () => {
  const t = rig();
  const id = await t.queue.push(0);
  void t.queue.work((_, run) => Promise.all(numbers(400).map(() => run.sleep('s', 10))));
  await t.pass(0);
  expect(t.sent('step')).toBeGreaterThan(1);
  await t.within(10, t.queue.result(id));
});
