/** Which items a claim gets, in what order, and what the queue reports about them afterwards. */
import { describe, expect, it } from 'vitest';
import {
  claimStatus,
  listItems,
  listQueues,
  queueStats,
  whenFinished,
} from '../../../src/primitives/queue/inspect.ts';
import { cancelItem, configureQueue, discardItem } from '../../../src/primitives/queue/manage.ts';
import {
  completeItem,
  failItem,
  releaseItem,
  reportProgress,
} from '../../../src/primitives/queue/work.ts';
import { numbers } from '../support/rig.ts';
import { dayMs, policy, RuleRig, throws } from '../support/rule-rig.ts';

const claimAll = (t: RuleRig) => t.claim({ max: 100 }).grants.map(({ id }) => id);

describe('a claim', () => {
  it.each([
    [-2, ['ranked', 'urgent', 'plain', 'late']],
    [2, ['urgent', 'plain', 'late', 'ranked']],
  ])('orders an ungrouped item of priority %i among grouped and plain items', (priority, order) => {
    const t = new RuleRig();
    t.push('late', { group: 'g', priority: 1 });
    t.push('urgent', { group: 'h', priority: -1 });
    t.push('plain');
    t.push('ranked', { priority });
    expect(claimAll(t)).toEqual(order);
  });

  it('gets the next item of a group that waits for a retry once `groupConcurrency` is raised above 1', () => {
    const t = new RuleRig();
    t.run(configureQueue, { queue: 'q', settings: { groupConcurrency: 1 } });
    for (const id of 'abcd') t.push(id, { group: 'g' });
    t.run(failItem, { ...t.hold(), policy, error: 'bad' });
    expect(claimAll(t)).toEqual([]);
    t.run(configureQueue, { queue: 'q', settings: { groupConcurrency: 2 } });
    expect(claimAll(t)).toEqual(['b', 'c']);
    t.run(configureQueue, { queue: 'q', settings: { groupConcurrency: 3 } });
    expect(claimAll(t)).toEqual(['d']);
  });

  it('gets several items of up to 512 KiB in total, or one larger item', () => {
    const t = new RuleRig();
    for (const [at, bytes] of [2 ** 18, 2 ** 18, 1, 2 ** 19 + 1].entries())
      t.push(`${at}`, {}, new Uint8Array(bytes));
    expect([claimAll(t), claimAll(t), claimAll(t)]).toEqual([['0', '1'], ['2'], ['3']]);
  });

  it('dead-letters an item with its last error when the worker allows no further attempt', () => {
    const t = new RuleRig();
    t.push('a');
    t.run(failItem, { ...t.hold(), policy, error: 'bad' });
    t.pass(policy.retryMs);
    expect(t.claim({ policy: { ...policy, attempts: 1 } })).toMatchObject({
      grants: [],
      failed: [{ id: 'a', error: 'bad' }],
    });
  });

  it('counts as lost while its released item exists, and as cancelled once the item is gone', () => {
    const t = new RuleRig();
    t.push('a');
    const held = t.hold();
    expect(t.run(claimStatus, held)).toBe('held');
    t.run(releaseItem, { ...held, delayMs: 0 });
    expect(t.run(claimStatus, held)).toBe('lost');
    throws(() => t.run(reportProgress, held), 'lock-lost', 'no longer holds item "a"');
    t.run(cancelItem, { queue: 'q', id: 'a' });
    expect(t.run(claimStatus, held)).toBe('cancelled');
    t.run(discardItem, { queue: 'q', id: 'a' });
    expect([t.item('a'), t.run(claimStatus, held)]).toEqual([null, 'cancelled']);
  });

  it.each([
    [0, 1],
    [1, 0],
  ])(
    'of a crash-interrupted item that was released for %i ms has the isolation level %i',
    (delayMs, isolation) => {
      const t = new RuleRig();
      t.push('a');
      t.hold();
      t.crash();
      t.run(releaseItem, { ...t.hold(), delayMs });
      t.pass(delayMs);
      expect(t.claim()).toMatchObject({ isolation, grants: [{ id: 'a' }] });
    },
  );
});

it('the long poll for finished items counts all three outcomes, or only cancellations on request', () => {
  const t = new RuleRig();
  for (const id of 'abc') t.push(id);
  t.run(completeItem, t.hold());
  t.run(failItem, { ...t.hold(), policy, error: 'bad', permanent: true });
  t.run(cancelItem, { queue: 'q', id: 'c' });
  const poll = (known: number, onlyCancelled = false) =>
    t.run(whenFinished, { queue: 'q', known, onlyCancelled });
  expect([poll(0), poll(3), poll(0, true), poll(1, true)]).toEqual([3, null, 1, null]);
});

it('waiting items are listed by age in both directions, whatever their priority or group', () => {
  const t = new RuleRig();
  for (const [at, options] of [{}, { priority: -1 }, {}, { group: 'g' }].entries()) {
    t.push(`${at}`, options);
    t.pass(10);
  }
  const list = (reverse: boolean) =>
    t
      .run(listItems, { queue: 'q', state: 'waiting', limit: 3, reverse })
      .items.map(({ id }) => id)
      .join('');
  expect([list(false), list(true)]).toEqual(['012', '321']);
  expect(t.run(queueStats, 'q').oldestAgeMs).toBe(40);
});

it('a page of listed items ends with the item that takes it over 1 MiB', () => {
  const t = new RuleRig();
  t.push('a', {}, new Uint8Array(2 ** 20));
  for (const id of 'bc') t.push(id);
  const query = { queue: 'q', state: 'waiting', limit: 10 } as const;
  const { items, cursor } = t.run(listItems, query);
  expect(items).toMatchObject([{ id: 'a' }, { id: 'b' }]);
  expect(t.run(listItems, { ...query, cursor }).items).toMatchObject([{ id: 'c' }]);
});

it('a queue is forgotten when its last item expires, unless it has settings', () => {
  const t = new RuleRig();
  for (const queue of ['busy', 'configured', 'unused']) {
    t.push('a', { queue });
    t.run(completeItem, t.hold({ queue }));
  }
  t.push('b', { queue: 'busy' });
  t.run(configureQueue, { queue: 'configured', settings: { paused: true } });
  t.pass(dayMs);
  expect(t.run(listQueues, {})).toEqual(['busy', 'configured', 'unused']);
  t.pass(1_000);
  expect(t.run(listQueues, {})).toEqual(['busy', 'configured']);
});

it('lowering the retention removes 500 finished items at once, and the rest a millisecond later', () => {
  const t = new RuleRig();
  const items = numbers(502).map((at) => ({ queue: 'q', id: `${at}` }));
  t.batch(
    items.map((item) => ['push', item, 1] as const),
    items.map(() => new Uint8Array()),
  );
  t.batch(items.map((item) => ['cancel', item, 0] as const));
  const keepCompleted = { count: 1, ageMs: dayMs, bytes: 0 };
  t.run(configureQueue, { queue: 'q', settings: { keepCompleted } });
  t.pass(0);
  expect(t.run(queueStats, 'q').counts.cancelled).toBe(2);
  t.pass(1);
  expect(t.run(queueStats, 'q').counts.cancelled).toBe(1);
});
