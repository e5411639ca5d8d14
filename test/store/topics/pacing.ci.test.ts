/** The pacing of subscribers under long bursts and backlogs. */

import { expect, it } from 'vitest';
import { deliveriesPerTurnMax } from '../../../src/store/runtime/delivery-budget.ts';
import type { Retention } from '../../../src/store/runtime/retention.ts';
import { readAheadBytesMax, retainedPagesMin } from '../../../src/store/topics/read-ahead.ts';
import { awaited, offsets, setUp, size, subscribers, upTo } from '../support/pacing-rig.ts';
import { numbers } from '../support/rig.ts';

it.each(['fast', 'slow'])('%s consumers stop waiting at the read-ahead bound', async (speed) => {
  const t = setUp({ count: 2 * retainedPagesMin });
  const last = (3 * readAheadBytesMax) / size;
  const handle = speed === 'slow' ? t.turn : undefined;
  const readers = (await t.subscribe()).map((each) => offsets(each, last, handle));
  await awaited(t, last);
  const backlog = last - t.decodes() / subscribers;
  expect(await Promise.all(readers)).toEqual(readers.map(() => upTo(last)));
  expect(backlog).toBeGreaterThan(readAheadBytesMax / size / 2);
  // The current page and the unread messages come on top.
  expect(backlog).toBeLessThan(readAheadBytesMax / size + 2 * retainedPagesMin);
  // They catch up by a page, not by their whole backlog.
  expect(t.most()).toBeLessThan(5 * subscribers);
});

it.each<[string, Retention, number, number]>([
  ['a short retention', { count: 4_000 }, 3_001, 1],
  ['the default retention', {}, 3_000, 1],
  ['more than it can read ahead', {}, 3_000, 4_000],
])('a catch-up with %s keeps the limit on messages', async (_, keep, count, bytes) => {
  const t = setUp(keep);
  await Promise.all(numbers(count).map(() => t.publish(bytes)));
  await Promise.all(numbers(20).map(() => offsets(t.topic.subscribe({ after: 0 }), count)));
  expect(t.most()).toBeLessThanOrEqual(2 * deliveriesPerTurnMax);
});

it.each<[string, Retention, number, number]>([
  ['the default retention', {}, 500, 0],
  ['the default retention and a backlog', {}, 500, 4],
  ['a short retention', { count: 100 }, 50, 0],
])('with %s, bursts do not outrun subscribers that wait', async (_, keep, burst, stored) => {
  const t = setUp(keep);
  const publish = async (bursts: number): Promise<void> => {
    for (const _ of numbers(bursts)) await Promise.all(numbers(burst).map(() => t.publish(1)));
  };
  await publish(stored);
  const all = numbers(10_000 / burst).map(() => t.topic.subscribe({ after: 0 }));
  await Promise.all(all.map(({ ready }) => ready));
  const readers = all.map(async (each) => (await offsets(each, 30 * burst)).at(-1));
  await publish(30 - stored);
  expect(await Promise.all(readers)).toEqual(all.map(() => 30 * burst));
});

it('a subscriber that starts up to date is not held back by a burst that fills its read-ahead', async () => {
  const t = setUp();
  const count = 9_000;
  const all = numbers(20).map(() => t.topic.subscribe());
  await Promise.all(all.map(({ ready }) => ready));
  const burst = () => Promise.all(numbers(count).map(() => t.publish(2_000)));
  await burst();
  const readers = all.map(async (each) => (await offsets(each, 3 * count)).at(-1));
  for (const _ of numbers(2)) {
    for (const _ of numbers(50)) await t.turn();
    await burst();
  }
  expect(await Promise.all(readers)).toEqual(all.map(() => 3 * count));
});

it('a subscriber that starts one message behind keeps up with a publisher that stays ahead', async () => {
  const t = setUp();
  await t.publish(1);
  const all = numbers(20).map(() => t.topic.subscribe({ after: 0 }));
  await Promise.all(all.map(({ ready }) => ready));
  const burst = () => numbers(2_000).map(() => t.publish(1));
  const published = burst();
  const readers = all.map(async (each) => (await offsets(each, 24_001)).at(-1));
  for (const _ of numbers(11)) {
    await t.turn();
    published.push(...burst());
  }
  await Promise.all(published);
  expect(await Promise.all(readers)).toEqual(all.map(() => 24_001));
});
