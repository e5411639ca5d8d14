/** Subscribers decode a bounded amount per turn, and no publisher outruns them while they wait. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { Lane } from '../../../src/ports/scheduler.ts';
import { deliveriesPerTurnMax } from '../../../src/store/runtime/delivery-budget.ts';
import type { Retention } from '../../../src/store/runtime/retention.ts';
import { ReadAhead, retainedPagesMin, shareBytes } from '../../../src/store/topics/read-ahead.ts';
import { TopicReader } from '../../../src/store/topics/topic-reader.ts';
import {
  awaited,
  offsets,
  paced,
  perTurn,
  type Rig,
  setUp,
  size,
  subscribers,
  upTo,
} from '../support/pacing-rig.ts';
import { numbers } from '../support/rig.ts';

async function unawaited(t: Rig, count: number): Promise<void> {
  for (const at of numbers(count)) {
    void t.publish();
    await t.turn();
    if (at % 2 === 0) await t.turn();
  }
}

function timerDriven(t: Rig, count: number): Promise<void> {
  return new Promise((resolve) => {
    let left = count;
    const timer = setInterval(() => {
      void t.publish();
      if (--left > 0) return;
      clearInterval(timer);
      resolve();
    }, 1);
  });
}

it.each([awaited, unawaited, timerDriven])(
  'many subscribers decode over several turns and keep up with a publisher: %o',
  async (publish) => {
    const t = setUp({ count: 2 * retainedPagesMin });
    const readers = (await t.subscribe()).map((each) => offsets(each, 50));
    await publish(t, 50);
    expect(await Promise.all(readers)).toEqual(readers.map(() => upTo(50)));
    // A turn can spend the rest of one budget and all of the next.
    expect(t.most()).toBeLessThanOrEqual(2 * perTurn);
  },
);

it('without `paced`, close() comes after the large messages that were published', async () => {
  const t = setUp();
  const all = numbers(subscribers).map(() => t.topic.subscribe());
  await Promise.all(all.map(({ ready }) => ready));
  const readers = all.map((each) => offsets(each, 0, t.turn));
  for (const _ of numbers(10)) {
    await t.publish();
    await t.turn();
    await t.turn();
  }
  await t.turn();
  await t.turn();
  await t.store.close();
  expect(await Promise.all(readers)).toEqual(readers.map(() => upTo(10)));
});

it.each<[Retention, Retention]>([
  [{ count: retainedPagesMin - 1 }, { count: retainedPagesMin }],
  [{ bytes: retainedPagesMin * size - 1 }, { bytes: retainedPagesMin * size }],
  [{ ageMs: 999 }, { ageMs: 1_000 }],
])('subscribers do not wait with the retention %o, but do with %o', async (...keeps) => {
  const isPaced: boolean[] = [];
  for (const keep of keeps) {
    const t = setUp(keep);
    const readers = (await t.subscribe()).map((each) => offsets(each, 1));
    await Promise.all([t.publish(), ...readers]);
    isPaced.push(t.most() < subscribers);
  }
  expect(isPaced).toEqual([false, true]);
});

it('reports a failed read after the messages that were read before it', async () => {
  const t = setUp();
  const { read } = TopicReader.prototype;
  let decodesAtFailure = 0;
  const spy = vi.spyOn(TopicReader.prototype, 'read').mockImplementation(async function (
    this: TopicReader,
  ) {
    if (this.offset < 5) return read.call(this);
    decodesAtFailure = t.decodes();
    throw new QuorateError('out-of-range', 'injected');
  });
  onTestFinished(() => spy.mockRestore());
  const readers = (await t.subscribe()).map((each) => offsets(each));
  await awaited(t, 5);
  expect(await Promise.all(readers)).toEqual(readers.map(() => [...upTo(5), 'out-of-range']));
  expect(decodesAtFailure).toBeLessThan(4 * subscribers);
});

/** Publishes ten messages, and waits until the subscribers have read but not decoded them. */
async function withBacklog(signal?: AbortSignal) {
  const t = setUp();
  const spy = vi.spyOn(TopicReader.prototype, 'read');
  onTestFinished(() => spy.mockRestore());
  const all = await t.subscribe(signal);
  const readers = all.map((each) => offsets(each));
  await awaited(t, 10);
  while (spy.mock.contexts.some((reader) => (reader as TopicReader).offset < 10)) await t.turn();
  await t.turn();
  expect(t.decodes()).toBeLessThan(5 * subscribers);
  return { t, all, readers, reads: spy.mock.settledResults };
}

it('close() delivers the messages that were read ahead', async () => {
  const { t, readers } = await withBacklog();
  await t.store.close();
  expect(await Promise.all(readers)).toEqual(readers.map(() => upTo(10)));
});

it.each(['abort', 'return'])('%s ends waiting subscribers and their reads', async (how) => {
  const controller = new AbortController();
  const { t, all, readers, reads } = await withBacklog(controller.signal);
  const before = [t.decodes(), reads.length];
  if (how === 'abort') controller.abort();
  else for (const each of all) void each.return!();
  await Promise.all(readers);
  await t.turn();
  expect([t.decodes(), reads.length]).toEqual(before);
  expect(reads.filter(({ type }) => type !== 'fulfilled')).toEqual([]);
});

it('small messages do not queue after large ones', async () => {
  const { t } = await withBacklog();
  const small = t.store.topic('small');
  await Promise.all(numbers(50).map((at) => small.publish(at)));
  await offsets(small.subscribe({ after: 0, paced }), 50);
  expect(t.decodes()).toBeLessThan(10 * subscribers);
});

it('a subscriber of medium messages gets as many bytes per wait as one of large ones', async () => {
  const { t } = await withBacklog();
  const medium = t.store.topic('medium');
  const count = Math.floor(shareBytes / 1_100);
  await Promise.all(numbers(count).map(() => medium.publish('x'.repeat(1_000))));
  await offsets(medium.subscribe({ after: 0, paced }), count);
  expect(t.decodes()).toBeLessThan(10 * subscribers);
});

it('a lone subscriber of occasional large messages never waits', async () => {
  const t = setUp();
  const pause = vi.spyOn(ReadAhead.prototype, 'pause');
  onTestFinished(() => pause.mockRestore());
  const subscription = t.topic.subscribe({ after: 0, paced });
  for (const offset of upTo(3 * perTurn)) {
    await t.publish();
    expect((await subscription.next()).value.offset).toBe(offset);
  }
  expect(pause).not.toHaveBeenCalled();
});

it('close() does not deliver the backlog that a catch-up has read ahead', async () => {
  const t = setUp();
  await Promise.all(numbers(5_000).map(() => t.publish(1)));
  const read = vi.spyOn(TopicReader.prototype, 'read');
  onTestFinished(() => read.mockRestore());
  const readers = numbers(subscribers).map(() => offsets(t.topic.subscribe({ after: 0 })));
  while (!read.mock.contexts.some((reader) => (reader as TopicReader).offset === 5_000))
    await t.turn();
  await t.store.close();
  expect(Math.max(...(await Promise.all(readers)).map(({ length }) => length))).toBe(1_000);
});

it('a lone subscriber of a steady stream never waits for the limit on messages', async () => {
  const t = setUp();
  const take = vi.spyOn(Lane.prototype, 'take');
  onTestFinished(() => take.mockRestore());
  const reader = offsets(t.topic.subscribe({ after: 0, paced }), 2 * deliveriesPerTurnMax);
  for (const _ of numbers(20))
    await Promise.all(numbers(deliveriesPerTurnMax / 10).map(() => t.publish(1)));
  expect(await reader).toHaveLength(2 * deliveriesPerTurnMax);
  expect(take.mock.results.filter(({ value }) => value !== undefined)).toEqual([]);
});
