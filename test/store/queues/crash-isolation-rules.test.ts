/**
 * Which worker's claim gets a suspect (an item that was running during a crash), which gets regular
 * items, and which must wait.
 */
import { describe, expect, it } from 'vitest';
import { configureQueue } from '../../../src/primitives/queue/manage.ts';
import type { QueueSettings } from '../../../src/primitives/queue/queue-state.ts';
import { whenReady, whenRegularReady } from '../../../src/primitives/queue/ready-polls.ts';
import { completeItem } from '../../../src/primitives/queue/work.ts';
import { numbers } from '../support/rig.ts';
import { dayMs, policy, RuleRig } from '../support/rule-rig.ts';

const queue = 'q';
const patient = { ...policy, visibilityMs: 1_000 * dayMs };

/**
 * A queue with items `s0` to `s3` that were running during a crash, and regular items from `r0` on.
 */
function crashed(regular = 20, settings: QueueSettings = {}) {
  const t = new RuleRig();
  for (const at of numbers(4)) t.push(`s${at}`);
  t.claim({ max: 4 });
  t.crash();
  for (const at of numbers(regular)) t.push(`r${at}`);
  t.run(configureQueue, { queue, settings });
  const claims = new Map<string, { id: string; token: number }>();
  /** Returns the id that a worker gets, `wait` if it is held back, or `none`. */
  const turn = (lease: string, isIdle: boolean): string => {
    const isolation = isIdle ? 1 : 0;
    const { grants, heldBack } = t.claim({ lease, isolation, takesTurns: true, policy: patient });
    for (const { id, token } of grants) claims.set(id, { id, token });
    return grants[0]?.id ?? (heldBack ? 'wait' : 'none');
  };
  return Object.assign(t, {
    idle: (lease: string) => turn(lease, true),
    busy: (lease: string) => turn(lease, false),
    finish: (id: string) => t.run(completeItem, { queue, claim: claims.get(id)! }),
  });
}

describe('after a worker crash, when each interrupted item must be retried on a worker that runs nothing else', () => {
  it('a worker that finishes an interrupted item takes regular items for as long as that item took', () => {
    const t = crashed();
    expect(t.idle('a')).toBe('s0');
    t.pass(5_000);
    t.finish('s0');
    expect(t.idle('a')).toBe('r0');
    t.pass(4_999);
    expect([t.idle('a'), t.busy('a')]).toEqual(['r1', 'r2']);
    t.pass(1);
    expect([t.busy('a'), t.idle('a')]).toEqual(['wait', 's1']);
  });

  it('a worker takes interrupted items back to back when no regular items are waiting', () => {
    const t = crashed(0);
    for (const at of numbers(4)) {
      expect(t.idle('a')).toBe(`s${at}`);
      expect(t.records('#turns/')).toHaveLength(at < 3 ? 1 : 0);
      t.pass(1_000);
      t.finish(`s${at}`);
    }
  });

  it('every idle worker takes an interrupted item once regular items have stopped arriving', () => {
    const [quiet, busy] = [crashed(0), crashed(1)];
    expect([quiet.idle('a'), busy.idle('a'), busy.idle('b')]).toEqual(['s0', 's0', 'r0']);
    quiet.pass(5_000);
    expect([...'bc'].map(quiet.idle)).toEqual(['s1', 's2']);
    busy.pass(29_999);
    expect(busy.idle('c')).toBe('none');
    busy.pass(1);
    expect(busy.idle('c')).toBe('s1');
  });

  it('a busy worker gets no new items for 30 s so that it can become idle; if it stays busy, it gets items for 30 s, then none for 60 s', () => {
    const t = crashed();
    const turns = [t.busy('a'), t.busy('b'), t.busy('b')];
    for (const ms of [...Array(3).fill(9_999), 2, 1, 29_999, 1, 59_999, 1]) {
      t.pass(ms);
      turns.push(t.busy('a'));
    }
    expect(turns.join(' ')).toBe('wait r0 r1 wait wait wait wait r2 r3 wait wait r4');
  });

  it('the queue gives interrupted items to at most half of its workers at a time, and regular items to the rest', () => {
    const t = crashed();
    expect([...'abc'].map(t.idle)).toEqual(['s0', 'r0', 'r1']);
    expect([t.idle('d'), t.idle('b'), t.busy('c')]).toEqual(['s1', 'r2', 'r3']);
    t.finish('s0');
    expect([t.busy('c'), t.busy('b')]).toEqual(['wait', 'r4']);
  });

  it.each([
    [9_999, 's1'],
    [10_000, 'none'],
  ])(
    'an idle worker stops counting towards the number of workers 10 s after its last claim (idle for %i ms, a new worker gets: %s)',
    (idleMs, expected) => {
      const t = crashed(0);
      // With this level, idle workers are not limited to half.
      t.features.delete('release-0.6');
      expect([...'abc'].map(t.idle)).toEqual(['s0', 'none', 'none']);
      t.pass(idleMs);
      expect(t.idle('d')).toBe(expected);
    },
  );

  it('the queue reserves another busy worker for an interrupted item when the reserved one has sent no claim for 3 s', () => {
    const t = crashed();
    const turns = [t.busy('a')];
    for (const ms of [2_999, 1]) {
      t.pass(ms);
      turns.push(t.busy('b'));
    }
    expect([...turns, t.busy('a'), t.busy('c')]).toEqual(['wait', 'r0', 'wait', 'r1', 'r2']);
  });

  it('the queue starts no regular item when an idle worker is waiting for the concurrency limit to admit an interrupted item', () => {
    const t = crashed(20, { concurrency: 1 });
    expect([t.busy('a'), t.busy('b'), t.idle('a'), t.busy('b')]).toEqual([
      'wait',
      'r0',
      'wait',
      'none',
    ]);
    t.finish('r0');
    expect([t.busy('b'), t.idle('a')]).toEqual(['wait', 's0']);
  });

  it('a second worker can claim several regular items at once while the first runs an interrupted item', () => {
    const t = crashed();
    t.idle('a');
    const claimed = t.claim({ lease: 'b', max: 3, isolation: 1, takesTurns: true });
    expect(claimed).toMatchObject({ grants: { length: 3 }, suspects: 1, isolation: 0 });
  });

  it('the next claim dead-letters all interrupted items that have no attempts left, unless the queue is paused', () => {
    const t = crashed(1, { paused: true });
    const claim = () =>
      t.claim({ max: 9, isolation: 0, takesTurns: true, policy: { ...policy, attempts: 1 } });
    expect(claim()).toEqual({ grants: [], failed: [], isolation: 0, drained: true, cancelled: 0 });
    t.run(configureQueue, { queue, settings: { paused: false } });
    expect(claim()).toMatchObject({ grants: [{ id: 'r0' }], failed: { length: 4 } });
  });
});

it('a claim from a worker that cannot alternate between interrupted and regular items (no `takesTurns`) gets only the interrupted one', () => {
  const t = crashed(1);
  expect(t.claim({ isolation: 0 })).toMatchObject({ grants: [], isolation: 1, drained: false });
  expect(t.claim({ max: 9 })).toMatchObject({ grants: [{ id: 's0' }], isolation: 1 });
});

it('a claim of several items stops before a crash-interrupted item when the cluster has only the features of release 0.3', () => {
  const t = new RuleRig('release-0.4');
  t.push('suspect');
  t.claim();
  t.crash();
  t.push('urgent', { priority: -1 });
  expect(t.claim({ max: 9 })).toMatchObject({ grants: [{ id: 'urgent' }], isolation: 0 });
});

it('a waiting crash-interrupted item wakes a worker that polls for any item, but not one that polls only for regular items', () => {
  const t = crashed(0);
  expect([t.run(whenReady, queue), t.run(whenRegularReady, queue)]).toEqual([true, null]);
  t.push('r');
  expect(t.run(whenRegularReady, queue)).toBe(true);
});

it("crash-interrupted items start in priority order, and within their group's concurrency limit", () => {
  const t = new RuleRig();
  t.push('low', { group: 'g', priority: 1 });
  t.claim();
  t.push('high', { group: 'g', priority: -1 });
  t.claim();
  t.crash();
  t.push('regular', { group: 'g' });
  const next = (groupConcurrency: number) => {
    t.run(configureQueue, { queue, settings: { groupConcurrency } });
    return t.claim().grants[0]?.id;
  };
  expect([1, 1, 2, 2, 3].map(next)).toEqual(['high', undefined, 'low', undefined, 'regular']);
});
