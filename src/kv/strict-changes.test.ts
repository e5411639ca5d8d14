import { expect, test } from 'vitest';
import { StrictChanges } from './strict-changes.ts';

/** Member 1's view of its peers: the seconds each has been connected, or undefined if offline. */
function seen(...seconds: (number | undefined)[]) {
  const sinceMs = (each: number | undefined) => (each === undefined ? each : 60_000 - 1_000 * each);
  const peers = seconds.map((each, index) => ({ peer: index + 2, sinceMs: sinceMs(each) }));
  const strict = new StrictChanges({ self: 1, nowMs: () => 60_000, peers: () => peers });
  const voters = [1, ...peers.map(({ peer }) => peer)];
  const outcome = (act: () => void): string => {
    try {
      act();
      return 'done';
    } catch (error) {
      return (error as { code: string }).code;
    }
  };
  return {
    adding: outcome(() => strict.checkAdding(voters)),
    removing: (leaving: number) => outcome(() => strict.checkRemoving(voters, leaving)),
  };
}

test('allows adding a member only if the connected voters form a quorum of the larger cluster', () => {
  expect(seen().adding).toBe('done');
  expect(seen(9).adding).toBe('done');
  expect(seen(undefined).adding).toBe('unhealthy-cluster');
  expect(seen(9, 9).adding).toBe('done');
  expect(seen(9, undefined).adding).toBe('unhealthy-cluster');
  expect(seen(9, 9, undefined).adding).toBe('done');
  expect(seen(9, 9, undefined, undefined).adding).toBe('unhealthy-cluster');
});

test('does not count a member that has been connected for under five seconds', () => {
  expect(seen(9, 4).adding).toBe('unhealthy-cluster');
  expect(seen(9, 5).adding).toBe('done');
});

test('allows removing a member only if the remaining connected voters form a quorum', () => {
  expect(seen().removing(1)).toBe('not-enough-started-members');
  expect(seen(9, 9).removing(2)).toBe('done');
  expect(seen(9, 9).removing(1)).toBe('done');
  expect(seen(9, 4).removing(2)).toBe('unhealthy-cluster');
  expect(seen(9, undefined).removing(2)).toBe('unhealthy-cluster');
});

test('always allows removing an offline member or a learner', () => {
  expect(seen(9, undefined).removing(3)).toBe('done');
  expect(seen(9, undefined).removing(4)).toBe('done');
});
