/** Work on all running items of a queue is spread over log entries when their payloads are large. */
import { describe, expect, it } from 'vitest';
import type { Release } from '../../../src/base/features.ts';
import { cancelItem, configureQueue } from '../../../src/primitives/queue/manage.ts';
import type { QueueState } from '../../../src/primitives/queue/queue-state.ts';
import { completeItem, reportProgress } from '../../../src/primitives/queue/work.ts';
import { policy, RuleRig, throws } from '../support/rule-rig.ts';

const count = 24;
const payload = new Uint8Array(2 ** 20);
/** How many such payloads use up an entry's budget. */
const perEntry = 8;

/** Session `a` runs `count` items, each in its own group. */
function busy(inactive: Release[] = [], queueOf = (_at: number) => 'q') {
  const t = new RuleRig(...inactive);
  const held = Array.from({ length: count }, (_, at) => {
    t.push(`i${at}`, { queue: queueOf(at), group: `g${at}` }, payload);
    return t.hold({ queue: queueOf(at) });
  });
  const { store } = t.machine;
  const { records, onApplied } = store;
  const get = records.get.bind(records);
  const read = new Set<string>();
  /** How many of the items each entry has read. */
  const reads: number[] = [];
  records.get = <Value>(key: string) => {
    if (key.includes('/waiting/i')) read.add(key);
    return get<Value>(key);
  };
  store.onApplied = (notified) => {
    onApplied(notified);
    reads.push(read.size);
    read.clear();
  };
  const counts = (queue = 'q') => get<QueueState>(`#queue/${queue}`)!.counts;
  const limit = (groupConcurrency: number) =>
    t.run(configureQueue, { queue: 'q', settings: { groupConcurrency } });
  return { t, held, last: held.at(-1)!, reads, counts, limit };
}

describe('the end of a session', () => {
  it('requeues its items over several entries', () => {
    const { t, reads, counts } = busy();
    t.crash();
    t.pass(10);
    expect(Math.max(...reads)).toBe(perEntry);
    expect(counts()).toMatchObject({ running: 0, waiting: count });
    expect(t.records('#claims')).toEqual([]);
  });

  it('shares one budget among its queues', () => {
    const { t, held, reads, counts } = busy([], (at) => `q${at}`);
    t.crash();
    t.pass(10);
    expect(Math.max(...reads)).toBe(perEntry);
    for (const { queue } of held) expect(counts(queue).waiting).toBe(1);
  });

  it('invalidates all its claims at once', () => {
    const { t, last, counts } = busy();
    t.crash();
    expect(t.run(completeItem, last)).toBe(false);
    throws(() => t.run(reportProgress, last), 'lock-lost');
    expect(counts().running).toBe(count - perEntry);
  });

  it('spares other sessions, and a new session with the same id', () => {
    const { t, last, counts } = busy();
    t.push('other');
    const other = t.hold({ lease: 'b' });
    t.crash();
    const again = t.hold();
    expect(t.run(completeItem, last)).toBe(false);
    expect(t.run(reportProgress, again)).toBeNull();
    t.pass(10);
    expect(counts().running).toBe(2);
    for (const held of [other, again]) expect(t.run(completeItem, held)).toBe(true);
  });

  it('counts as a crash for an item that times out before it is requeued', () => {
    const { t, held, counts } = busy();
    t.pass(100);
    for (const each of held) t.run(reportProgress, each);
    t.pass(policy.visibilityMs - 1);
    t.crash();
    t.pass(10);
    expect(counts()).toMatchObject({ delayed: 0, waiting: count });
  });
});

describe('the shared timeout timer', () => {
  it('times out items over several entries', () => {
    const { t, reads, counts } = busy();
    t.pass(policy.visibilityMs + 10);
    expect(Math.max(...reads)).toBe(perEntry);
    expect(counts()).toMatchObject({ running: 0, delayed: count });
  });

  it('keeps the timeouts of items that start or report progress meanwhile', () => {
    const { t, held, last, counts } = busy();
    t.pass(100);
    for (const each of held) t.run(reportProgress, each);
    t.pass(policy.visibilityMs - 100);
    t.run(reportProgress, last);
    t.push('new');
    t.hold();
    t.pass(policy.visibilityMs - 1);
    expect(counts().running).toBe(2);
    t.pass(1);
    expect(counts().running).toBe(0);
  });
});

describe('a change of groupConcurrency', () => {
  it('takes several entries, during which no group exceeds the new limit', () => {
    const { t, reads, limit } = busy();
    t.push('blocked', { group: `g${count - 1}` });
    t.push('free');
    limit(1);
    expect(t.claim().grants).toEqual([]);
    t.pass(10);
    expect(Math.max(...reads)).toBe(perEntry);
    expect(t.claim({ max: 9 }).grants).toMatchObject([{ id: 'free' }]);
  });

  it('starts over after another change', () => {
    const { t, limit } = busy();
    for (const at of [0, perEntry, count - 1]) t.push(`next${at}`, { group: `g${at}` });
    limit(1);
    t.pass(1);
    limit(2);
    t.pass(10);
    expect(t.claim({ max: 9 }).grants).toHaveLength(3);
  });

  it('wakes workers at its end, even if no running item is left', () => {
    const { t, held, limit } = busy();
    t.push('free');
    limit(1);
    for (const { claim } of held) t.run(cancelItem, { queue: 'q', id: claim.id });
    t.nowMs++;
    t.run(cancelItem, { queue: 'q', id: 'unknown' });
    expect(t.notified).toContain('ready/q');
    expect(t.claim().grants).toHaveLength(1);
  });
});

it('visits all items in one entry under the rules of release 0.3', () => {
  const { t, reads, counts, limit } = busy(['release-0.4', 'release-0.5']);
  limit(1);
  t.crash();
  expect(reads).toEqual([count, count]);
  expect(counts().waiting).toBe(count);
});
