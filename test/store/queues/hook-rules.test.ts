/**
 * The copies of items ("notices") that are queued for `onFailed` and `onCancelled`: their content,
 * backlog and expiry.
 */
import { expect, it } from 'vitest';
import { subscribeHook } from '../../../src/primitives/queue/hooks.ts';
import { listQueues, queueStats } from '../../../src/primitives/queue/inspect.ts';
import { cancelItem, discardItem } from '../../../src/primitives/queue/manage.ts';
import { completeItem, failItem, releaseItem } from '../../../src/primitives/queue/work.ts';
import { decodeRecord } from '../../../src/primitives/records/record-codec.ts';
import { recordStep } from '../../../src/primitives/workflow/steps.ts';
import { numbers } from '../support/rig.ts';
import { body, dayMs, policy, RuleRig, throws } from '../support/rule-rig.ts';

const queue = 'q';
const notices = 'q%!c';

class Rig extends RuleRig {
  subscribe = () => this.run(subscribeHook, { queue, state: 'cancelled' });
  pending = () => this.run(queueStats, notices).counts.waiting;
  cancelled(id: string, payload = body): void {
    this.push(id, {}, payload);
    this.run(cancelItem, { queue, id });
  }
}

it("the notification queued for an onFailed hook contains the failed item's payload, error, steps and trace context", () => {
  const t = new Rig();
  t.run(subscribeHook, { queue, state: 'failed' });
  t.push('a', { trace: 'parent' });
  const held = t.hold();
  t.run(recordStep, { ...held, step: { kind: 'step', name: 's', occurrence: 0 }, result: '2' });
  t.run(failItem, { ...held, policy, error: 'bad', stack: 'at', failure: '{}', permanent: true });
  const [grant] = t.claim({ queue: 'q%!f' }).grants;
  const notice = decodeRecord(t.blobs[0]!);
  const value = notice.value as { steps: object[] };
  expect(grant).toMatchObject({
    id: expect.stringMatching(/^\d+:a$/),
    details: { trace: 'parent' },
  });
  expect(notice).toMatchObject({
    body,
    value: { id: 'a', error: 'bad', stack: 'at', by: 'host', steps: [{ result: '2', by: 'host' }] },
  });
  expect(Object.keys(value).filter((key) => key === 'trace' || key === 'failure')).toEqual([]);
  for (const keys of [value, value.steps[0]!].map(Object.keys))
    expect(keys).toEqual(keys.toSorted());
  expect(t.run(listQueues, {})).toEqual([queue]);
});

it("a hook notification's id leaves out the item's id when that is longer than 1,000 characters", () => {
  const t = new Rig();
  t.subscribe();
  const lengths = [1_000, 1_001].map((length) => {
    t.cancelled('x'.repeat(length));
    const held = t.hold({ queue: notices });
    t.run(completeItem, held);
    expect(t.item(held.claim.id, notices)).toBeNull();
    return held.claim.id.replace(/^\d+:/, '').length;
  });
  expect([lengths, t.records('#outcome/')]).toEqual([[1_000, 0], []]);
});

it('registering a hook fails when the queue is itself an internal queue of hook notifications, or its name is too long', () => {
  const t = new Rig();
  for (const name of [notices, 'q%!f', 'x'.repeat(3_070), 'a/b'])
    throws(() => t.run(subscribeHook, { queue: name, state: 'failed' }), 'malformed-message');
  expect(t.run(subscribeHook, { queue: 'x'.repeat(3_069), state: 'failed' })).toBe(true);
});

it('registering a hook queues notifications for at most 200 already finished items per request, and none twice', () => {
  const t = new Rig();
  for (const at of numbers(202)) t.cancelled(`${at}`);
  expect([t.subscribe(), t.pending()]).toEqual([false, 200]);
  t.run(discardItem, { queue, id: '200' });
  t.cancelled('later');
  expect([t.subscribe(), t.subscribe(), t.pending()]).toEqual([true, true, 202]);
});

it('large hook notifications are created for already finished items, and later expired, over several Raft log entries', () => {
  const t = new Rig();
  for (const at of numbers(6)) t.cancelled(`${at}`, new Uint8Array(2 ** 21));
  expect([t.subscribe(), t.pending()]).toEqual([false, 2]);
  while (!t.subscribe());
  t.pass(7 * dayMs);
  expect(t.pending()).toBe(2);
  t.pass(1);
  expect(t.pending()).toBe(0);
});

it('an unhandled hook notification is dropped after a week, by a cleanup that runs at most once a minute', () => {
  const t = new Rig();
  t.subscribe();
  for (const [id, laterMs] of Object.entries({ a: 1_000, b: 119_000, c: 0 })) {
    t.cancelled(id);
    t.pass(laterMs);
  }
  const left = [7 * dayMs - 120_001, 1, 59_999, 1, 59_999, 1].map((ms) => {
    t.pass(ms);
    return t.pending();
  });
  expect(left).toEqual([3, 2, 2, 1, 1, 0]);
  expect(t.machine.store.nextTimerMs).toBeUndefined();
});

it('a hook notification that expired while the cluster was down is kept for an hour after the restart', () => {
  const t = new Rig();
  t.subscribe();
  t.cancelled('a');
  t.stop(30 * dayMs);
  t.pass(3_599_999);
  expect(t.pending()).toBe(1);
  t.pass(1);
  expect(t.pending()).toBe(0);
});

it.each(['running', 'delayed'])(
  'a hook notification that was %s when it became a week old is dropped by a later cleanup',
  (state) => {
    const t = new Rig();
    t.subscribe();
    t.cancelled('a');
    const held = t.hold({
      queue: notices,
      policy: { ...policy, retryMs: 0, visibilityMs: 8 * dayMs },
    });
    if (state === 'delayed') t.run(releaseItem, { ...held, delayMs: 8 * dayMs });
    t.pass(15 * dayMs - 1);
    expect(t.pending()).toBe(1);
    t.pass(1);
    expect(t.pending()).toBe(0);
  },
);
