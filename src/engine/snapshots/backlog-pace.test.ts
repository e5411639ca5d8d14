import { expect, test } from 'vitest';
import type { Context } from '../context.ts';
import type { Replica } from '../group/replica.ts';
import type { GroupLog } from '../log/group-log.ts';
import { engineDefaults } from '../settings.ts';
import { BacklogPace } from './backlog-pace.ts';
import type { CatchingUp } from './catching-up.ts';
import { quietTicksMin, SnapshotPace } from './snapshot-pace.ts';

/** A leader whose follower has just received a snapshot. */
function leading() {
  const state = { id: 4, appliedIndex: 50_000, memberIndex: 100, mayPause: true };
  const replica = state as unknown as Replica;
  const log = {} as GroupLog;
  const replicas = new Map([[4, replica]]);
  const context = {
    log: { group: () => log },
    replicas,
    mayPause: () => state.mayPause,
    after() {},
  };
  const pace = new BacklogPace(
    context as unknown as Context,
    { lowestIndex: () => state.memberIndex } as unknown as CatchingUp,
    () => new SnapshotPace(() => ({ entries: state.appliedIndex, bytes: 0 }), engineDefaults),
  );
  pace.begin(replica);
  const tick = (entries: number): void => {
    state.appliedIndex += entries;
    pace.tick();
  };
  const delays = (from = 101): boolean => {
    let isWaiting = log.delayRead !== undefined;
    log.delayRead?.(from, () => {
      isWaiting = false;
    });
    return isWaiting;
  };
  return { state, replicas, tick, delays };
}

test('delays the first read after a long install, but none that the leader must apply', () => {
  const { state, tick, delays } = leading();
  tick(150_000);
  expect([delays(), delays(state.appliedIndex + 1)]).toEqual([true, false]);
});

test.each<[string, (t: ReturnType<typeof leading>) => unknown]>([
  ['commits stop', (t) => Array.from({ length: quietTicksMin - 1 }, () => t.tick(0))],
  ['writes only trickle', (t) => Array.from({ length: 20 }, () => t.tick(1))],
  ['a trickle follows a burst', (t) => [2_000, ...Array(25).fill(1)].map(t.tick)],
  ['it has paused for 20 seconds', (t) => Array.from({ length: 198 }, () => t.delays())],
  ['the log has grown to its limit', (t) => t.tick(100_000)],
  ['no member is far behind', (t) => Object.assign(t.state, { memberIndex: Infinity })],
  ['the leader closes or lacks space', (t) => Object.assign(t.state, { mayPause: false })],
  ['the group is removed', (t) => t.replicas.clear()],
])('stops delaying when %s', (_, change) => {
  const t = leading();
  t.delays();
  t.tick(100);
  expect(t.delays()).toBe(true);
  change(t);
  t.tick(0);
  expect(t.delays()).toBe(false);
});
