/** Replicated numbers that every member must compute alike: sizes, budgets and the timers of one entry. */
import { expect, it, vi } from 'vitest';
import { getCounter } from '../../../src/primitives/counter.ts';
import { putKey } from '../../../src/primitives/keys.ts';
import { EntryBudget, sizeOf } from '../../../src/primitives/native/entry-budget.ts';
import { queueStats } from '../../../src/primitives/queue/inspect.ts';
import { publish } from '../../../src/primitives/topic.ts';
import { numbers } from '../support/rig.ts';
import { body, dayMs, RuleRig, throws } from '../support/rule-rig.ts';

it.each<[unknown, number]>([
  [undefined, 0],
  [null, 8],
  ['abc', 11],
  [[1, null, 'a'], 25],
  [{ a: undefined, b: { c: ['xy'] }, d: [true] }, 42],
])('sizeOf() counts %j as %i bytes', (value, size) => expect(sizeOf(value)).toBe(size));

it("a log entry's work budget is 8 MiB, in which each changed record counts 200 bytes", () => {
  const { records } = new RuleRig().machine.store;
  const budget = new EntryBudget(records);
  budget.charge(1);
  budget.renew();
  records.set('#a', 1);
  budget.charge(8 * 2 ** 20 - 200);
  expect(budget.isSpent).toBe(false);
  budget.charge(1);
  expect(budget.isSpent).toBe(true);
});

it('runs at most 32 range deletions in one log entry', () => {
  const calls = numbers(40).map((at) => ['delete-range', { key: `${at}`, end: 'z' }, 0] as const);
  expect(new RuleRig().batch(calls)).toHaveLength(32);
});

it('a topic without removeAfterMs keeps its offset after its messages expire, and needs no timer', () => {
  const t = new RuleRig();
  const message = { topic: 't', retention: { count: 9, ageMs: 1_000, bytes: 9 } };
  const onBug = vi.spyOn(t.machine.store, 'onBug');
  t.run(publish, message, body);
  t.pass(dayMs);
  expect([t.machine.store.nextTimerMs, t.records('#message/')]).toEqual([undefined, []]);
  expect([t.run(publish, message, body), onBug.mock.calls]).toEqual([2, []]);
});

it.each([
  [1_024, [], 0],
  [1_025, [], 1],
  [1_025, ['release-0.4'], 0],
] as const)(
  'an expiring key is indexed under a short alias if it is over 1,024 bytes (%i bytes, features %j disabled: %i aliases)',
  (length, off, count) => {
    const t = new RuleRig(...off);
    t.run(putKey, ['k'.repeat(length), 1_000], body);
    expect(t.records('#alias/')).toHaveLength(count);
    t.pass(1_000);
    expect([t.records('#alias/'), t.records('#ttl/')]).toEqual([[], []]);
  },
);

it('an unexpected exception in a query fails that query and is reported as a bug, whereas invalid stored data is not', () => {
  const t = new RuleRig();
  const onBug = vi.spyOn(t.machine.store, 'onBug');
  t.machine.store.records.set('quorate/counter/c', 'text');
  throws(() => t.run(getCounter, 'quorate/counter/c'), 'invalid-input', 'reset the counter');
  const bug = new TypeError('bug');
  const run = vi.spyOn(queueStats, 'run').mockImplementationOnce(() => {
    throw bug;
  });
  throws(() => t.run(queueStats, 'q'), 'peer-failed', "failed unexpectedly: see the member's log");
  run.mockRestore();
  expect(onBug.mock.calls).toEqual([[bug]]);
});
