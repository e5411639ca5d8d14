/**
 * A subscriber's position in a topic: the fingerprint ("mark") of its last message, removals, and
 * messages published before it subscribed.
 */

import { describe, expect, it } from 'vitest';
import { followTopic, publish, type TopicMessage } from '../../../src/primitives/topic.ts';
import { json } from '../../../src/store.ts';
import { failing, numbers, rejects, rig } from '../support/rig.ts';
import { body, dayMs, RuleRig } from '../support/rule-rig.ts';

const retention = { count: 3, ageMs: 5_000, bytes: 2 ** 30 };

class Rig extends RuleRig {
  publish = (more: Partial<TopicMessage> = {}, message = body) =>
    this.run(publish, { topic: 't', retention, ...more }, message);
  follow = (after: number, more = {}) => this.run(followTopic, { topic: 't', after, ...more });
  mark = (after: number) => this.follow(after, { peek: true })!.mark;
  failure(after: number, more = {}): unknown {
    try {
      return this.follow(after, more);
    } catch (error) {
      return error;
    }
  }
}

describe("a subscriber's position in a topic", () => {
  it('stays valid when retention deletes the last message read, and fails with subscriber-behind when it deletes an unread one', () => {
    const t = new Rig();
    expect([t.follow(0), t.follow(0, { peek: true })]).toEqual([null, { from: 0, isEnd: true }]);
    t.publish();
    const mark = t.mark(1);
    expect([t.follow(0), t.follow(1, { mark })]).toMatchObject([
      { from: 0, mark, isEnd: true },
      null,
    ]);
    t.pass(1);
    for (const _ of numbers(3)) t.publish();
    expect(t.follow(1, { mark, peek: true })).toEqual({ from: 1, mark, isEnd: false });
    expect([t.follow(1, { mark }), t.blobs.length]).toMatchObject([
      { from: 1, mark: t.mark(4), isEnd: true },
      3,
    ]);
    t.publish();
    expect(t.failure(1, { mark })).toMatchObject({
      code: 'subscriber-behind',
      message: expect.stringContaining('messages 2 to 2 of topic "t" are no longer retained'),
      details: { after: 1, oldestOffset: 3, lastOffset: 5 },
    });
  });

  it("includes a fingerprint of the last message read, which depends on that message's time, length and first 256 bytes", () => {
    const markOf = (laterMs: number, length: number, changedAt: number) => {
      const t = new Rig();
      t.pass(laterMs);
      return t.mark(t.publish({}, new Uint8Array(length).fill(1, changedAt)));
    };
    const others = [
      markOf(1, 300, 300),
      markOf(0, 301, 301),
      markOf(0, 300, 255),
      markOf(0, 300, 256),
    ];
    expect(others.map((mark) => mark === markOf(0, 300, 300))).toEqual([false, false, false, true]);
  });

  it.each([
    [0, 1, undefined],
    [2, 3, 'any'],
    [2, 2, 'other'],
  ])(
    'is rejected as out-of-range when it matches no message of the topic (%i messages, offset %i, fingerprint %s)',
    (last, after, mark) => {
      const t = new Rig();
      for (const _ of numbers(last)) t.publish();
      expect(t.failure(after, { mark })).toMatchObject({
        code: 'out-of-range',
        message: expect.stringContaining(`after offset ${after}: topic "t" ends at ${last} and`),
        details: { after, oldestOffset: 1, lastOffset: last },
      });
    },
  );

  it('is not reported as the end of the topic when a read stops at the page limit of 1 MiB', () => {
    const t = new Rig();
    for (const _ of numbers(3)) t.publish({}, new Uint8Array(2 ** 19));
    expect([t.follow(0)!.isEnd, t.blobs.length]).toEqual([false, 2]);
  });
});

describe('the removal of an idle topic', () => {
  it.each([false, true])(
    'makes a subscriber fail with subscriber-behind unless it had read the last message (topic recreated: %s)',
    (isBack) => {
      const t = new Rig();
      const publishedMs = t.nowMs;
      for (const _ of numbers(2)) t.publish({ removeAfterMs: 0 });
      t.pass(dayMs);
      if (isBack) t.publish({ removeAfterMs: 0 });
      const from = isBack ? 2 : 0;
      for (const page of [t.follow(2), t.follow(1, { seenMs: publishedMs + 1 })])
        expect(page).toMatchObject({ from, isEnd: true });
      for (const seenMs of [undefined, publishedMs])
        expect(t.failure(1, { seenMs })).toMatchObject({
          code: 'subscriber-behind',
          message: `topic "t" may have been removed with messages after offset 1: subscribe with { after: ${from} } to skip them, or raise removeAfterMs`,
          details: { after: 1, oldestOffset: from + 1, lastOffset: isBack ? 3 : 0 },
        });
    },
  );

  it("happens when the next Raft log entry is applied after the topic's last message has expired, and wakes the subscribers", () => {
    const t = new Rig();
    t.publish({ removeAfterMs: 0 });
    t.pass(5_000);
    expect(t.records('#topic/')).toHaveLength(1);
    t.nowMs++;
    t.batch([]);
    expect([t.notified, t.records('#topic/')]).toEqual([['#topic/t'], []]);
  });
});

describe('a subscription that first replays recent messages', () => {
  async function published(count: number) {
    const t = rig();
    const publisher = t.other.topic('t', json(), { keep: { count } });
    const publish = (length: number) =>
      Promise.all(numbers(length).map(() => publisher.publish(1)));
    await publish(20);
    const first = async (history: number) =>
      (await t.store.topic('t').subscribeWithHistory(history, {}).next()).value?.offset;
    return { ...t, publish, first };
  }

  it.each([
    [100, 5, 16],
    [100, 50, 1],
    [10, 15, 11],
  ])(
    'when the topic retains %i of its 20 messages and the latest %i are requested, starts at offset %i',
    async (count, history, offset) => {
      expect(await (await published(count)).first(history)).toBe(offset);
    },
  );

  it('starts halfway through the retained messages when retention deletes the oldest one while it is subscribing', async () => {
    const t = await published(10);
    let reads = 0;
    t.inject('topic-follow', async (send) => (++reads === 4 ? t.publish(1).then(send) : send()), 9);
    expect(await t.first(15)).toBe(17);
  });

  it('fails with subscriber-behind when retention deletes unread messages after it has started', async () => {
    const t = await published(2);
    const messages = t.store.topic('t').subscribeWithHistory(1, {});
    await messages.next();
    await t.publish(5);
    await rejects(messages.next(), 'subscriber-behind');
  });
});

it('a subscriber retries after a delay, instead of failing, when only a lagging member reports its offset as out of range', async () => {
  const t = rig();
  const messages = t.store.topic('t').subscribe();
  await messages.ready;
  t.inject('waits', failing('out-of-range'), 3);
  const next = messages.next();
  await t.pass(99);
  expect(t.sent('waits')).toBe(1);
  await t.other.topic('t').publish(1);
  expect((await t.within(1_000, next)).value).toEqual({ offset: 1, value: 1 });
});

it('subscribe() rejects an offset past the end of the topic', async () => {
  const t = rig();
  const topic = t.store.topic('t');
  await topic.publish(1);
  expect(await topic.subscribe({ after: 1 }).ready).toBe(1);
  const text = 'cannot continue after offset 2: topic "t" ends at 1';
  const error = await rejects(topic.subscribe({ after: 2 }).ready, 'out-of-range', text);
  expect(error.details).toMatchObject({ after: 2, lastOffset: 1 });
});
