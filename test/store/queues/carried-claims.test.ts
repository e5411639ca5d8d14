/** A push carries the claim of an idle worker in the same store. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it } from 'vitest';
import { json, machine, type QueueOptions } from '../../../src/store.ts';
import { failing, forever, items, losingReply, numbers, rejects, rig } from '../support/rig.ts';

/** A store with an idle worker. Another store can add its own. */
async function idle(options: QueueOptions = {}, { concurrency = 1, handlerMs = 0 } = {}) {
  const t = rig('native', options);
  const stop = new AbortController();
  const handler = (where: string) => async (value: unknown) => {
    t.seen.push(`${value} ${where}`);
    if (handlerMs > 0) await t.sleep(handlerMs);
  };
  const remote = t.other.queue('q', json(), options);
  const workRemotely = async (): Promise<void> => {
    void remote.work(handler('there'), { concurrency });
    await t.pass(1);
  };
  const working = t.queue.work(handler('here'), { concurrency, signal: stop.signal });
  await t.pass(1);
  t.requests.length = 0;
  const writes = () => t.requests.filter(([name]) => /^(push|claim|complete|write)$/.test(name!));
  return { ...t, remote, workRemotely, stop, working, writes };
}

type Rig = Awaited<ReturnType<typeof idle>>;
const pushing = ({ queue }: Rig) =>
  machine({
    state: { count: 0 },
    commands: { add: (_state, _input: undefined, { writes }) => void writes.push(queue, 0) },
  });

describe('the claim shares the request of', () => {
  it.each<[string, (t: Rig) => Promise<unknown>]>([
    ['push()', (t) => t.queue.push(0)],
    ['pushMany()', (t) => t.queue.pushMany(items(1))],
    ['a transaction', (t) => t.store.transaction((txn) => txn.push(t.queue, 0))],
    ['a command', async (t) => (await t.store.machine('m', pushing(t))).commands.add(undefined)],
    [
      "a handler's writes",
      (t) => {
        void t.store
          .queue('first')
          .work((_, { writes }) => writes.push(t.queue, 0), { concurrency: 2 });
        return t.other.queue('first').push(null);
      },
    ],
    [
      'run.invoke()',
      (t) => {
        void t.store
          .workflow('parent')
          .work((_, run) => run.invoke('child', t.queue, 0), { concurrency: 2 });
        return t.other.workflow('parent').push(null);
      },
    ],
  ])('%s', async (_, push) => {
    const t = await idle({}, { concurrency: 2 });
    await t.workRemotely();
    await t.within(10, push(t));
    expect(t.seen).toEqual(['0 here']);
    expect(t.requests).toContainEqual([
      expect.stringMatching(/push|write|complete|invoke/),
      'claim',
    ]);
  });

  it.each(['push', 'sendOrStart'])("a workflow's %s()", async (call) => {
    const t = rig();
    const flow = t.store.workflow('flow');
    void flow.work((value) => void t.seen.push(value), { concurrency: 2 });
    await t.pass(1);
    t.requests.length = 0;
    await t.within(1, call === 'push' ? flow.push(0) : flow.sendOrStart('a', 'e', 1, { start: 0 }));
    expect(t.requests[0]).toEqual([expect.any(String), 'claim']);
    expect(t.seen).toEqual([0]);
  });
});

describe('a carried claim', () => {
  it.each([{}, { version: 2 }])('needs no new long poll (%o)', async (options) => {
    const t = await idle(options);
    for (const value of numbers(2)) await t.within(1, t.queue.push(value));
    const job = [
      ['push', 'claim'],
      ['complete', 'claim'],
    ];
    expect(t.requests).toEqual([...job, ...job]);
    await t.within(1, t.remote.push(2));
    expect(t.seen).toEqual(['0 here', '1 here', '2 here']);
  });

  it('chooses among all pushes and cancellations of the turn', async () => {
    const t = await idle();
    const burst = async (): Promise<void> => {
      void t.queue.push('cancelled', { id: 'c', priority: 0 });
      void t.queue.push('low', { priority: 2 });
      for (const _ of numbers(50)) await undefined;
      await Promise.all([t.queue.push('high', { priority: 1 }), t.queue.cancel('c')]);
    };
    await t.within(1, burst());
    expect(t.seen).toEqual(['high here', 'low here']);
  });

  it.each<[string, QueueOptions]>([
    ['concurrency', { concurrency: 1 }],
    ['group', { groupConcurrency: 1 }],
    ['rate', { rateLimit: { points: 1, perMs: 100 } }],
  ])('keeps the %s limit, and the order', async (_, options) => {
    const t = await idle(options, { handlerMs: 100 });
    await t.workRemotely();
    await t.within(1, t.remote.push(0, { group: 'g' }));
    await t.within(1, t.remote.push(1, { group: 'g' }));
    await t.within(1, t.queue.push(2, { group: 'g' }));
    expect(t.writes()).toEqual([['push', 'claim']]);
    await t.pass(90);
    expect(t.seen).toEqual(['0 there']);
    await t.pass(300);
    expect(t.seen.map((line) => Number.parseInt(`${line}`, 10))).toEqual([0, 1, 2]);
  });

  it('takes nothing from a paused queue, and the worker still wakes afterwards', async () => {
    const t = await idle();
    await t.within(1, t.remote.pause());
    await t.within(100, t.queue.push(0));
    expect([t.writes(), t.seen]).toEqual([[['push', 'claim']], []]);
    await t.within(1, t.remote.resume());
    expect(t.seen).toEqual(['0 here']);
  });

  it('leaves the worker idle after a rejected push', async () => {
    const t = await idle();
    await t.within(1, t.queue.push(0, { id: 'a' }));
    const again = t.queue.push(1, { id: 'a', ifExists: 'throw' });
    await rejects(t.within(1, again), 'item-exists');
    await t.within(1, t.queue.push(2));
    expect(t.writes().at(-2)).toEqual(['push', 'claim']);
    expect([t.seen, t.logged()]).toEqual([['0 here', '2 here'], []]);
  });

  it('starts the item once if the reply is lost', async () => {
    const t = await idle();
    await t.workRemotely();
    t.inject('push', losingReply);
    const id = await t.within(1_000, t.queue.push(0));
    expect([t.sent('push'), t.seen]).toEqual([2, ['0 here']]);
    expect(await t.within(1, t.queue.get(id))).toMatchObject({ state: 'completed', attempts: 1 });
  });

  it('does not deliver a push that was reported as not applied', async () => {
    const t = await idle();
    t.inject('push', failing('no-leader'), Number.POSITIVE_INFINITY);
    const error = await rejects(t.within(500, t.queue.push(0, { timeoutMs: 300 })), 'timeout');
    expect(error.maybeApplied).toBe(false);
    await t.pass(2_000);
    expect([t.writes().at(-1), t.seen]).toEqual([['claim'], []]);
  });

  it.each(['signal', 'close'])('returns its item unharmed at a stop by %s', async (how) => {
    const t = await idle();
    await t.workRemotely();
    t.inject('push', (send) => send().then((reply) => t.sleep(10).then(() => reply)));
    const pushed = t.queue.push(0);
    await t.pass(5);
    const stopped = how === 'close' ? t.store.close() : t.stop.abort();
    await t.within(100, Promise.all([pushed, stopped, t.working]));
    expect([t.seen, t.logged()]).toEqual([['0 there'], []]);
    expect(await t.within(1, t.remote.get(await pushed))).toMatchObject({ attempts: 1 });
  });

  it.each<[string, QueueOptions, { attempts?: number }]>([
    ['a forgiven crash', { attempts: 1, crashes: 1 }, {}],
    ['attempts of its own', { attempts: 1 }, { attempts: 2 }],
  ])('is safe for an item with %s', async (_, options, pushOptions) => {
    const t = await idle(options);
    await t.within(1, t.queue.push(0, pushOptions));
    expect(t.writes()[0]).toEqual(['push', 'claim']);
  });

  it('goes to another worker with the session, if the producer stalls', async () => {
    const t = await idle();
    await t.workRemotely();
    t.inject('push', (send) => send().then(forever));
    t.queue.push(0).catch(() => {});
    await t.pass(1);
    t.cluster.crash(t.store);
    await t.pass(10_000);
    expect(t.seen).toEqual(['0 there']);
  });

  it('lets the producer continue before the handler starts, however deep its calls are', async () => {
    const t = await idle();
    const enqueue = async (depth: number): Promise<string> =>
      depth === 0 ? t.queue.push(0) : await enqueue(depth - 1);
    await t.within(
      1,
      enqueue(20).then(() => t.seen.push('pushed')),
    );
    expect([t.writes()[0], t.seen]).toEqual([
      ['push', 'claim'],
      ['pushed', '0 here'],
    ]);
  });

  it("lets a command's caller continue before the handler starts", async () => {
    const t = await idle();
    const { commands } = await t.within(1, t.store.machine('m', pushing(t)));
    await t.within(
      1,
      commands.add(undefined).then(() => t.seen.push('committed')),
    );
    expect(t.seen).toEqual(['committed', '0 here']);
  });

  it("sends the producer's next call with a quick item's completion", async () => {
    const t = await idle();
    const produce = async () => t.queue.result(await t.queue.push(0));
    await t.within(1, produce());
    expect(t.requests).toContainEqual(expect.arrayContaining(['await', 'complete']));
  });

  it("does not run the handler in the producer's async context", async () => {
    const t = rig();
    const request = new AsyncLocalStorage<string>();
    void request.run('worker', () => t.queue.work(() => void t.seen.push(request.getStore())));
    await t.pass(1);
    await t.within(
      1,
      request.run('producer', () => t.queue.push(0)),
    );
    request.disable();
    expect([t.requests.flat().join(), t.seen]).toEqual([
      expect.stringContaining('push,claim'),
      ['worker'],
    ]);
  });
});

describe('no claim is carried', () => {
  it('by a delayed push', async () => {
    const t = await idle();
    await t.within(99, t.queue.push(0, { delayMs: 100 }));
    expect(t.writes()).toEqual([['push']]);
    await t.pass(1);
    expect(t.seen).toEqual(['0 here']);
  });

  it('for a worker that is too old for the item', async () => {
    const t = await idle({ version: 1 });
    await t.within(1, t.store.queue('q', json(), { version: 2 }).push(0));
    expect(t.writes().filter((names) => names.includes('push'))).toEqual([['push']]);
    expect(t.seen).toEqual([]);
  });

  it.each<[string, QueueOptions, { attempts?: number }]>([
    ['queue', { attempts: 1 }, {}],
    ['push', {}, { attempts: 1 }],
  ])('if the %s allows one attempt, which an exit would use', async (_, options, pushOptions) => {
    const t = await idle(options);
    const pushAndExit = async () => {
      await t.queue.push(0, pushOptions);
      t.cluster.crash(t.store);
    };
    await t.within(1, pushAndExit());
    await t.workRemotely();
    await t.pass(10_000);
    expect(t.seen).toEqual(['0 there']);
  });

  it('while the application shuts down', async () => {
    const t = await idle();
    t.store.core.tasks.isStopping = true;
    await t.within(1, t.queue.push(0));
    expect([t.writes()[0], t.seen]).toEqual([['push'], ['0 here']]);
  });

  it('for a worker that has stopped', async () => {
    const t = await idle();
    await t.within(1, t.queue.push(0));
    t.stop.abort();
    await t.within(1, t.working);
    await t.workRemotely();
    await t.within(0, t.queue.push(1));
    expect([t.writes().at(-1), t.seen]).toEqual([['push'], ['0 here', '1 there']]);
  });

  it('for a worker that is running a handler, so a steady producer feeds every replica', async () => {
    const t = await idle({}, { concurrency: 10, handlerMs: 1_000 });
    await t.workRemotely();
    for (const value of numbers(9)) await t.within(1, t.queue.push(value));
    expect(t.seen.filter((line) => `${line}`.endsWith('there'))).toHaveLength(4);
  });
});

describe('a worker without a free slot does not delay the others', () => {
  it('in a burst', async () => {
    const t = await idle({}, { handlerMs: 1_000 });
    await t.workRemotely();
    await t.within(1, t.queue.pushMany(items(2)));
    expect(t.seen).toEqual(['0 here', '1 there']);
  });

  it('while it runs the carried item', async () => {
    const t = await idle({}, { handlerMs: 1_000 });
    await t.workRemotely();
    await t.within(1, t.queue.push(0));
    await t.within(0, t.remote.push(1));
    expect(t.seen).toEqual(['0 here', '1 there']);
  });
});
