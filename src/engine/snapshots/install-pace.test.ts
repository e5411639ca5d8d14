import { expect, test } from 'vitest';
import { InstallPace, periodTicks, warmUpPeriods } from './install-pace.ts';

const backlog = 50_000;

function following(isInstalling: boolean) {
  const pace = new InstallPace(200_000);
  const replica = { isInstalling, appliedIndex: 0 };
  let commit = backlog;
  pace.sawCommit(commit);
  /** Runs one period, in which the group commits and this member applies that many entries. */
  const period = (committed: number, applied = 0): string => {
    commit += committed;
    replica.appliedIndex += applied;
    pace.sawCommit(commit);
    const isBehind = Array.from({ length: periodTicks }, () => pace.tick(replica)).at(-1);
    if (!isBehind) return 'done';
    return pace.isSlow ? 'slow' : 'fast';
  };
  return { pace, period };
}

test('an install pauses from when the group is busy until it commits nothing', () => {
  const { period } = following(true);
  expect([20, 400, 20, 0].map((committed) => period(committed)).join()).toBe('fast,slow,slow,fast');
});

test('an install stops pausing before the leader could drop the entries that follow', () => {
  const { period } = following(true);
  expect([period(199_000), period(1_000)].join()).toBe('slow,done');
});

test('replay does not pause for its warm-up in a group that commits nothing', () => {
  const { period } = following(false);
  expect([period(400), period(0)].join()).toBe('slow,fast');
});

test('after a warm-up, replay speeds up in steps until it is twice as fast as the group', () => {
  const { pace, period } = following(false);
  for (let at = 0; at < warmUpPeriods; at++) expect(period(400, 100)).toBe('slow');
  const steps = [800, 799, 799, 799, 799, 800, 800, 800, 800].map((applied) =>
    period(400, applied) === 'slow' ? pace.sliceWork : 'fast',
  );
  expect(steps).toEqual([125, 250, 500, 'fast', 'fast', 500, 250, 125, 125]);
});

test('slices of replay start small, and reach their full size before speed is judged', () => {
  const { pace, period } = following(false);
  const slices = Array.from({ length: warmUpPeriods + 2 }, () => {
    const { sliceWork } = pace;
    period(400, 800);
    return sliceWork;
  });
  expect(slices.slice(0, 2)).toEqual([12.5, 25]);
  expect(slices.slice(warmUpPeriods)).toEqual([125, 125]);
});

test('pacing ends with the backlog', () => {
  const { period } = following(false);
  expect([period(0, backlog - 1), period(0, 1)].join()).toBe('fast,done');
});
