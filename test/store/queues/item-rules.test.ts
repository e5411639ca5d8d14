/**
 * Boundary cases of queue items in time and in a log entry's work budget: successors, timeouts,
 * retention and purges.
 */
import { expect, it } from 'vitest';
import { claimStatus, listItems, queueStats } from '../../../src/primitives/queue/inspect.ts';
import { crashMessage } from '../../../src/primitives/queue/lifecycle.ts';
import { cancelItem, configureQueue, purgeItems } from '../../../src/primitives/queue/manage.ts';
import { completeItem, failItem, releaseItem } from '../../../src/primitives/queue/work.ts';
import { numbers } from '../support/rig.ts';
import { body, dayMs, noRetention, policy, RuleRig, throws } from '../support/rule-rig.ts';

const queue = 'q';
type Held = ReturnType<RuleRig['hold']>;

function pushAll(t: RuleRig, count: number): void {
  const calls = numbers(count).map((at) => ['push', { queue, id: `${at}` }, 1] as const);
  t.batch(calls, Array(count).fill(body));
}

it.each<[string, (t: RuleRig, held: Held) => unknown]>([
  ['completes', (t, held) => t.run(completeItem, held)],
  ['fails', (t, held) => t.run(failItem, { ...held, policy, error: '' })],
  ['fails in a step', (t, held) => t.run(failItem, { ...held, policy, error: '', failure: '{}' })],
  ['is postponed', (t, held) => t.run(releaseItem, { ...held, delayMs: 1 })],
  ['times out', (t) => t.pass(29_000)],
])(
  'an item pushed with `ifExists: "replace"` takes the place of the running item with its id, with its own options, when the running attempt %s',
  (_, end) => {
    const t = new RuleRig();
    t.push('a');
    const held = t.hold();
    const options = { priority: 2, group: 'g', trace: 'trace', attemptsMax: 7 };
    t.push('a', { ifExists: 'replace', delayMs: 60_000, ...options }, Uint8Array.of(50));
    const timerMs = t.nowMs + 60_000;
    t.pass(1_000);
    end(t, held);
    expect(t.item('a')).toMatchObject({ state: 'delayed', attempts: 0, timerMs, ...options });
    expect([t.blobs, t.records('#successor/')]).toEqual([[Uint8Array.of(50)], []]);
  },
);

it('an item pushed with `ifExists: "replace"` keeps waiting when the running item with its id is only released back to the queue', () => {
  const t = new RuleRig();
  t.push('a');
  const held = t.hold();
  t.push('a', { ifExists: 'replace' });
  t.run(releaseItem, { ...held, delayMs: 0 });
  expect(t.item('a')).toMatchObject({ state: 'waiting', hasSuccessor: true });
});

it("a running item's visibility timeout starts again when the cluster comes back from downtime", () => {
  const t = new RuleRig();
  t.push('a');
  t.hold();
  t.pass(20_000);
  t.stop(dayMs);
  t.pass(29_999);
  expect(t.item('a')!.state).toBe('running');
  t.pass(1);
  expect(t.item('a')).toMatchObject({ state: 'delayed', attempts: 1 });
});

it.each([
  [
    'its own error',
    (t: RuleRig, held: Held) => t.run(failItem, { ...held, policy, error: 'bad' }),
    'bad',
  ],
  ['a crash', (t: RuleRig) => t.crash(), crashMessage],
])(
  "a claim dead-letters an item that last failed with %s when the claim's attempt limit is now too low for a retry",
  (_, end, error) => {
    const t = new RuleRig();
    t.push('a');
    end(t, t.hold());
    t.pass(1_000);
    expect(t.claim({ policy: { ...policy, attempts: 1 } }).failed).toEqual([{ id: 'a', error }]);
  },
);

it('when an item id is repeatedly pushed, claimed and cancelled, the last 32 claims have the status "cancelled" and older ones "lost"', () => {
  const t = new RuleRig();
  const claims = numbers(33).map(() => {
    t.push('a', { ifExists: 'replace' });
    const held = t.hold();
    t.run(cancelItem, { queue, id: 'a' });
    return held;
  });
  t.push('a', { ifExists: 'replace' });
  const statuses = [claims[0]!, claims[1]!, t.hold()].map((held) => t.run(claimStatus, held));
  expect(statuses).toEqual(['lost', 'cancelled', 'held']);
});

it.each([
  [[], dayMs + 1],
  [['release-0.4'], dayMs],
] as const)(
  'with the cluster features %j disabled, a queue keeps a completed item for %i ms by default',
  (inactive, keptMs) => {
    const t = new RuleRig(...inactive);
    t.push('a');
    t.run(completeItem, t.hold());
    t.pass(keptMs - 1);
    expect(t.item('a')).not.toBeNull();
    t.pass(1);
    expect([t.item('a'), t.records('#queue')]).toEqual([null, []]);
  },
);

it.each([
  [501, 1, 1],
  [6, 2 ** 20, 2],
])(
  'a queue deletes %i finished items of at least %i bytes each over several Raft log entries when its retention is lowered',
  (count, bytes, left) => {
    const t = new RuleRig();
    if (bytes === 1) pushAll(t, count);
    else for (const at of numbers(count)) t.push(`${at}`, {}, new Uint8Array(2 * bytes));
    for (let at = 0; at < count;)
      at += t.batch(
        numbers(count - at).map((more) => ['cancel', { queue, id: `${at + more}` }, 0]),
      ).length;
    t.run(configureQueue, { queue, settings: { keepCompleted: noRetention } });
    expect(t.run(queueStats, queue).counts.cancelled).toBe(left);
    t.pass(1);
    expect(t.run(queueStats, queue).counts.cancelled).toBe(0);
  },
);

it("a purge request deletes at most 250 items, and adds unfinished ones to the queue's total of cancelled items", () => {
  const t = new RuleRig();
  pushAll(t, 251);
  const first = t.run(purgeItems, { queue, state: 'waiting' });
  t.push('later');
  const rest = t.run(purgeItems, { queue, state: 'waiting', until: first.until });
  expect([first.count, rest]).toEqual([250, { count: 1 }]);
  expect(t.run(queueStats, queue)).toMatchObject({
    counts: { waiting: 1, cancelled: 0 },
    totals: { cancelled: 251 },
  });
  throws(() => t.run(purgeItems, { queue, state: 'running' as never }), 'malformed-message');
  const holding = { key: 'lost', token: 1 };
  throws(() => t.run(purgeItems, { queue, state: 'waiting', holding }), 'lock-lost', 'lost is no');
});

it('a page of listed items includes a cursor only when more items follow', () => {
  const t = new RuleRig();
  pushAll(t, 2);
  const list = (limit: number) => t.run(listItems, { queue, state: 'waiting', limit });
  expect([1, 2].map((limit) => list(limit).cursor === undefined)).toEqual([false, true]);
});
