/** Readers of an output: their errors, outages and recoveries, and what many or slow ones cost. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { readOutput } from '../../../src/primitives/output/rules.ts';
import { memoryStore } from '../../../src/store.ts';
import { outputRig, Page } from '../support/output-rig.ts';
import { forever, numbers, rejects } from '../support/rig.ts';

it('throws for an unknown id, and for what is no cursor', async () => {
  const t = await outputRig();
  await rejects(t.remote.output('b').next(), 'item-not-found', '"b"');
  await rejects(t.remote.output('b').hasMore(), 'item-not-found');
  await rejects(t.remote.outputSoFar('b'), 'item-not-found');
  await rejects(() => t.remote.output('a', { after: '12' }), 'invalid-config', 'after');
  for (const after of [null, ''])
    expect(await t.remote.output('a', { after }).hasMore()).toBe(true);
});

it.each(['signal', 'return', 'close'])('stops waiting on %s', async (how) => {
  const t = await outputRig();
  const stop = new AbortController();
  const reader = t.queue.output('a', { signal: stop.signal });
  const next = reader.next();
  await t.pass(10);
  if (how === 'signal') stop.abort();
  else void (how === 'return' ? reader.return!() : t.store.close());
  expect(await t.within(10, next)).toEqual({ done: true, value: undefined });
});

it('goes on through an outage', async () => {
  const t = await outputRig();
  void t.queue.work(async (_, { output }) => {
    for (const at of numbers(10)) await output.write(at).then(() => t.sleep(10_000));
  });
  await t.pass(15_000);
  t.cluster.setConnected(t.other, false);
  const late = new Page();
  void late.follow(t.remote, 'a');
  await t.pass(70_000);
  t.cluster.setConnected(t.other, true);
  await t.pass(30_000);
  for (const { log } of [t.live, late]) expect(log).toEqual([...numbers(10), 'end completed']);
});

it('confirms an end that a poll has seen, because a deposed leader can be stale', async () => {
  const t = await outputRig();
  const end = { state: 'failed', position: 0 };
  const value = { restarts: false, resets: [], mark: '0', runs: [], isCut: false, end };
  const stale = { value, revision: 0, blobs: [], nowMs: 0 };
  const poll = vi.spyOn(t.store.core.executor, 'poll').mockResolvedValueOnce(stale);
  const page = new Page();
  void page.follow(t.queue, 'a');
  await t.pass(1_000);
  expect([page.log, poll.mock.calls.length]).toEqual([[], 2]);
});

it('shares one poll among readers, while a slow one reads nothing ahead', async () => {
  const t = await outputRig();
  void t.remote.work(async (_, { output }) => {
    for (const at of numbers(5)) await output.write(at).then(() => t.sleep(10));
    await forever();
  });
  const [poll, run] = (['poll', 'run'] as const).map((name) =>
    vi.spyOn(t.store.core.executor, name),
  );
  const slow = t.queue.output('a');
  await slow.next();
  const pages = numbers(100).map(() => new Page());
  for (const page of pages) void page.follow(t.queue, 'a');
  await t.pass(100);
  for (const { log } of pages) expect(log).toEqual(numbers(5));
  expect(run!.mock.calls.filter(([rule]) => rule === readOutput)).toHaveLength(101);
  expect(poll!.mock.calls.length).toBeLessThanOrEqual(6);
  expect((await slow.next()).value).toMatchObject({ value: 1 });
});

it('delivers to many readers over several turns of the event loop', async () => {
  const store = memoryStore();
  onTestFinished(() => store.close());
  const queue = store.queue('q');
  void queue.work((_, { output }) => Promise.all(numbers(50).map(output.write)));
  const id = await queue.push(0);
  await queue.result(id);
  const perTurn = [0];
  const nextTurn = (): void => void perTurn.push(0);
  const read = async (): Promise<void> => {
    for await (const _ of queue.output(id)) {
      if (perTurn[perTurn.length - 1]!++ === 0) setImmediate(nextTurn);
    }
  };
  await Promise.all(numbers(200).map(read));
  expect(perTurn.reduce((a, b) => a + b)).toBe(200 * 51);
  expect(Math.max(...perTurn)).toBeLessThan(2_500);
});

it('outputSoFar() leaves out what is voided between two of its pages', async () => {
  const t = await outputRig();
  void t.remote.work(async (_, { output, attempt }) => {
    for (const _ of numbers(3)) await output.write(`${attempt}`.repeat(70_000));
    await t.sleep(10);
    if (attempt === 1) throw new Error('bad');
  });
  await t.pass(0);
  t.inject('output-read', (send) => send().finally(() => t.sleep(1_500)));
  const { chunks } = await t.within(2_000, t.queue.outputSoFar('a'));
  expect(chunks.map(({ value }) => `${value}`[0])).toEqual(['2', '2', '2']);
});

it('starts over from a cursor that a recovery has lost, and only from such a one', async () => {
  const t = await outputRig();
  void t.queue.work(async (_, { output }) => {
    for (const word of ['kept', 'lost']) await output.write(word).then(() => t.sleep(10));
  });
  await t.pass(5);
  const restore = t.cluster.backUp();
  await t.pass(100);
  t.cluster.crash(t.store);
  await restore();
  void t.remote.work(async (_, { output }) => {
    for (const word of ['one', 'two']) await output.write(word);
  });
  await t.pass(10_000);
  const logs = [];
  for (const { cursor } of t.live.events) logs.push((await t.read(cursor)).log);
  const rest = ['one', 'two', 'end completed'];
  expect(logs).toEqual([
    ['reset handler', ...rest],
    ['reset all', ...rest],
    ['reset all', ...rest],
  ]);
});

it.each(['returns', 'writes', 'records a step', 'suspends', 'ends a run'])(
  'a claim that outlasts a recovery which lost its chunks commits nothing when it %s',
  async (what) => {
    const t = await outputRig();
    let backup: Uint8Array[] = [];
    const { machine } = t.cluster.memory;
    const speak = async ({ write }: { write(value: string): Promise<void> }) => {
      await write('kept').then(() => t.sleep(10));
      backup = Array.from({ [Symbol.iterator]: () => machine.snapshot() }, (each) => each.slice());
      await write('lost').then(() => t.sleep(10));
      const restore = machine.restore();
      for (const chunk of backup) restore.chunk(chunk);
      restore.finish();
      if (what === 'writes') await write('after the gap');
    };
    void t.queue.work(async (_, run) => {
      if (what === 'ends a run') await run.step('first', () => {});
      if (what === 'records a step') await run.step('s', ({ output }) => speak(output));
      else await speak(run.output);
      if (what === 'suspends') await run.sleep('nap', 1_000);
    });
    await t.pass(100);
    const { state, steps } = (await t.remote.get('a'))!;
    expect([state, steps.some(({ name }) => name === 's')]).toEqual(['running', false]);
    expect((await t.read()).log).toEqual(['kept']);
  },
);
