import { expect, test } from 'vitest';
import { message } from '../../test/raft/messages.ts';
import { Lone } from '../../test/raft/single-member.ts';
import type { Message } from '../raft/message.ts';
import { consentMs, DeferredAppends, deferMsMax, deferredBytesMax } from './deferred-appends.ts';

/** A leader whose learner 2 has consented to batches. */
function leading() {
  const lone = new Lone({ voters: [1], learners: [2] });
  lone.becomeLeader();
  lone.acknowledge(2, 1);
  lone.sent();
  const sent: Message[] = [];
  const timers: { delayMs: number; callback: () => void }[] = [];
  const clock = {
    nowMs: 0,
    /** Runs the timers until none is left. */
    elapse(beforeEach = (): void => {}): void {
      for (let timer = timers.shift(); timer !== undefined; timer = timers.shift()) {
        beforeEach();
        clock.nowMs += timer.delayMs;
        timer.callback();
      }
    },
  };
  const deferred = new DeferredAppends(lone.core, {
    nowMs: () => clock.nowMs,
    after: (delayMs, callback) => timers.push({ delayMs, callback }),
    send: (each) => sent.push(each),
  });
  deferred.consent(2);
  const send = (each: Message) => deferred.take(each) || sent.push(each);
  const propose = (command: string): void => {
    lone.propose(command);
    lone.sent().forEach(send);
  };
  const indexes = () =>
    sent.map((each) => (each.type === 'append' ? each.entries.map((e) => e.index) : each.type));
  return { deferred, clock, sent, send, propose, indexes };
}

test('consecutive appends become one, with the latest commit index', () => {
  const { clock, sent, propose, indexes } = leading();
  for (const command of 'abc') propose(command);
  expect(sent).toEqual([]);
  clock.elapse();
  expect(indexes()).toEqual([[2, 3, 4]]);
  expect(sent[0]).toMatchObject({ previousIndex: 1, commit: 4 });
});

test('appends wait longer while commits keep coming, up to a limit', () => {
  const { clock, sent, propose } = leading();
  propose('a');
  clock.elapse(() => propose('b'));
  expect([clock.nowMs, sent.length]).toEqual([deferMsMax, 1]);
});

test.each([
  ['another term', { term: 2, previousIndex: 2 }],
  ['another position', { term: 1, previousIndex: 1 }],
])('an append of %s is not merged', (_, fields) => {
  const { clock, send, propose, indexes } = leading();
  propose('a');
  send(message('append', { from: 1, to: 2, ...fields }));
  clock.elapse();
  expect(indexes()).toEqual([[2], []]);
});

test('a large entry is sent at once, in its own message', () => {
  const { propose, indexes } = leading();
  propose('a');
  propose('x'.repeat(deferredBytesMax + 1));
  expect(indexes()).toEqual([[2], [3]]);
});

test('other messages do not overtake deferred entries', () => {
  const { send, propose, indexes } = leading();
  propose('a');
  send(message('timeout-now', { from: 1, to: 2, term: 1 }));
  expect(indexes()).toEqual([[2], 'timeout-now']);
});

test('nothing is deferred once the consent of the follower has expired', () => {
  const { clock, propose, indexes } = leading();
  clock.nowMs = consentMs;
  propose('a');
  expect(indexes()[0]).toEqual([2]);
});

test('a replaying follower is deferred although it waits, until its report expires', () => {
  const { deferred, clock, propose, indexes } = leading();
  deferred.replaying(2);
  deferred.hurry(2);
  propose('a');
  expect(indexes()).toEqual([]);
  clock.nowMs = consentMs;
  propose('b');
  expect(indexes().flat()).toEqual([2, 3]);
});

test.each([
  ['is deferred behind a faster one', false, []],
  ['is not deferred behind one that replays', true, [3]],
])('a voter %s', (_, isReplaying, alsoSentTo) => {
  const lone = new Lone({ voters: [1, 2, 3] });
  lone.becomeLeader();
  const sentTo: number[] = [];
  const send = ({ to }: Message) => sentTo.push(to);
  const deferred = new DeferredAppends(lone.core, { nowMs: () => 0, after: () => {}, send });
  for (const from of [2, 3]) {
    lone.acknowledge(from, 1);
    deferred.received(message('heartbeat-reply', { from, to: 1, term: 1 }));
    deferred.consent(from);
  }
  if (isReplaying) deferred.replaying(2);
  lone.sent();
  lone.propose('a');
  for (const each of lone.sent()) if (!deferred.take(each)) send(each);
  expect(sentTo).toEqual([2, ...alsoSentTo]);
});

test('nothing is deferred for a follower that has just waited for entries', () => {
  const { deferred, propose, indexes } = leading();
  deferred.hurry(2);
  deferred.consent(2);
  propose('a');
  expect(indexes()[0]).toEqual([2]);
});
