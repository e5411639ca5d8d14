/** Topics with `removeAfterMs`: what they leave behind, and what their subscribers see. */

import { expect, it } from 'vitest';
import { type Store, text } from '../../../src/store.ts';
import { numbers, rejects, rig } from '../support/rig.ts';

const open = (store: Store, name = 't') =>
  store.topic(name, text, { keep: { ageMs: 1_000 }, removeAfterMs: 5_000 });

it('a topic is removed when it is empty and has been idle for removeAfterMs, and its offsets continue when it is recreated', async () => {
  const t = rig();
  expect(await open(t.store).publish('a')).toBe(1);
  await t.pass(4_000);
  await open(t.store).publish('b');
  await t.pass(4_999);
  expect(t.records()).toContain('#topic/t');
  await t.pass(1);
  expect(t.records()).not.toContain('#topic/t');
  expect(await open(t.store).publish('c')).toBe(3);
  expect((await open(t.other).subscribe({ after: 0 }).next()).value).toEqual({
    offset: 3,
    value: 'c',
  });
  await rejects(() => t.store.topic('t', text, { removeAfterMs: -1 }), 'invalid-config');
});

it('an idle topic is not removed when it still retains messages, or when its latest publisher did not set removeAfterMs', async () => {
  const t = rig();
  await t.store.topic('full', text, { removeAfterMs: 0 }).publish('a');
  await open(t.store).publish('a');
  await t.store.topic('t', text, { keep: { ageMs: 1_000 } }).publish('b');
  await t.pass(60_000);
  expect(t.records()).toEqual(expect.arrayContaining(['#topic/full', '#topic/t']));
});

it('a waiting subscriber receives every message when its topic is removed as idle and recreated between messages', async () => {
  const t = rig();
  const reading = (async () => {
    for await (const { value } of open(t.other).subscribe()) if (t.seen.push(value) === 3) break;
  })();
  for (const value of ['a', 'b', 'c']) {
    await t.pass(1);
    await Promise.all(numbers(1_000).map((at) => open(t.store, `other${at}`).publish('')));
    await t.pass(10_000);
    await open(t.store).publish(value);
  }
  await t.within(0, reading);
  expect(t.seen).toEqual(['a', 'b', 'c']);
  await t.pass(10_000);
  expect(t.records().length).toBeLessThan(260);
});

it('a subscriber continues after its topic was removed if it had read every message, and otherwise fails with subscriber-behind', async () => {
  const t = rig();
  const topic = open(t.store);
  const unread = topic.subscribe();
  await unread.ready;
  for (const value of ['a', 'b']) await topic.publish(value);
  await t.pass(10_000);
  const resumed = topic.subscribe({ after: 2 });
  await resumed.ready;
  await topic.publish('c');
  for (const each of [resumed, topic.subscribe({ after: 2 })])
    expect((await each.next()).value).toEqual({ offset: 3, value: 'c' });
  for (const each of [unread, topic.subscribe({ after: 1 })])
    expect((await rejects(each.next(), 'subscriber-behind')).details.oldestOffset).toBe(3);
});
