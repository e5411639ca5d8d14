/** Topics: delivery order, retention and subscribers. */
import { expect, it } from 'vitest';
import { bytes, json, memoryStore, text } from '../../../src/store.ts';
import { failing, numbers, rejects, rig } from '../support/rig.ts';
import { all } from '../support/virtual-cluster.ts';

it('a subscriber receives messages in order, from now or from an offset, and fails with subscriber-behind when they are no longer retained', async () => {
  const store = memoryStore();
  const topic = store.topic('t', json<number>(), { keep: { count: 2, ageMs: 5_000 } });
  await topic.publish(1);
  const received = all(topic.subscribe());
  await Promise.all([topic.publish(2), topic.publish(3)]);
  expect((await topic.subscribe({ after: 2 }).next()).value).toEqual({ offset: 3, value: 3 });
  await expect(topic.subscribe({ after: 0 }).next()).rejects.toMatchObject({
    code: 'subscriber-behind',
  });
  await store.advance(5_000);
  await expect(topic.subscribe({ after: 2 }).next()).rejects.toMatchObject({
    code: 'subscriber-behind',
  });
  await store.close();
  expect(await received).toMatchObject([{ value: 2 }, { value: 3 }]);
});

it('a topic deletes its oldest messages when they exceed `keep.bytes` or `keep.ageMs`, but keeps a latest message that alone exceeds `keep.bytes`', async () => {
  const t = rig();
  const topic = t.store.topic('t', text, { keep: { bytes: 4, ageMs: 2_000 } });
  const oldest = () =>
    topic
      .subscribe({ after: 0 })
      .next()
      .then(
        () => 1,
        ({ details }) => details.oldestOffset,
      );
  for (const value of ['aa', 'bb', 'c', 'too long', 'd', 'e']) {
    await t.within(500, topic.publish(value));
    t.seen.push(await oldest());
  }
  for (const ms of [999, 1_001]) t.seen.push(await t.pass(ms).then(oldest));
  expect([t.seen, t.records(), t.logged()]).toEqual([[1, 1, 2, 4, 5, 5, 5, 7], ['#topic/t'], []]);
  await rejects(topic.subscribe({ after: 2 }).next(), 'subscriber-behind', '3 to 6');
});

it.each([
  [1_003, 1],
  [3, 2 ** 19],
])(
  'a topic with %i messages of %i bytes is read in several requests, and trimmed when its retention is lowered',
  async (count, size) => {
    const t = rig();
    const topic = t.store.topic('t', bytes);
    await Promise.all(numbers(count).map(() => topic.publish(new Uint8Array(size))));
    for await (const { offset } of topic.subscribe({ after: 0 })) if (offset === count) break;
    expect(t.sent('topic-follow')).toBe(2);
    await t.store.topic('t', json(), { keep: { count: 1 } }).publish(1);
    const messages = () => t.records().filter((key) => key.startsWith('#message')).length;
    expect([messages(), await t.pass(1).then(messages)]).toEqual([count > 1_000 ? 4 : 1, 1]);
  },
);

it('subscribers of a topic share one long poll that is retried when it fails, and ending one subscriber does not end the others', async () => {
  const t = rig();
  const topic = t.store.topic('t');
  const stop = new AbortController();
  const [stopped, returned, failed] = [
    topic.subscribe({ signal: stop.signal }),
    topic.subscribe(),
    topic.subscribe({ after: 0 }),
  ];
  const firsts = [stopped, returned, failed].map((each) => each.next());
  t.inject('topic-follow', failing('peer-failed'));
  await t.pass(100);
  await t.within(0, returned.return!());
  await Promise.all(['1', '{'].map((value) => t.other.topic('t', text).publish(value)));
  expect(await Promise.all(firsts)).toMatchObject([
    { value: { value: 1 } },
    { done: true },
    { value: { value: 1 } },
  ]);
  stop.abort();
  for (const each of [stopped, topic.subscribe({ signal: stop.signal })])
    expect(await each.next()).toMatchObject({ done: true });
  expect((await rejects(failed.next(), 'invalid-input', 'message 2')).details.offset).toBe(2);
  expect([t.sent('topic-follow'), t.logged()]).toMatchObject([2, [{ topic: 't' }]]);
});
