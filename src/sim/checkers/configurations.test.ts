/** Which configurations may follow each other. */
import { describe, expect, it } from 'vitest';
import { type ConfigurationState, emptyConfiguration } from '../../raft/configuration.ts';
import { breaks } from './configurations.ts';

const of = (voters: number[], votersOutgoing: number[] = [], learners: number[] = []) => {
  const state: ConfigurationState = { ...emptyConfiguration, voters, votersOutgoing, learners };
  return state;
};

describe('configuration transitions', () => {
  it.each([
    ['the initial configuration', of([]), of([1, 2, 3])],
    ['adding a voter', of([1, 2, 3]), of([1, 2, 3, 4])],
    ['removing a voter', of([1, 2, 3]), of([1, 3])],
    ['adding a learner', of([1, 2, 3]), of([1, 2, 3], [], [4])],
    ['entering a joint configuration', of([1, 2, 3]), of([4, 5, 6], [1, 2, 3])],
    ['leaving a joint configuration', of([4, 5, 6], [1, 2, 3]), of([4, 5, 6])],
  ])('the checker accepts the safe transition: %s', (_, from, to) => {
    expect(breaks(from, to)).toBe(undefined);
  });

  it.each([
    ['replacing two voters in one step', of([1, 2, 3]), of([1, 4, 5])],
    ['replacing a voter in one step', of([1, 2, 3]), of([1, 2, 4])],
    ['a joint configuration with the wrong outgoing voters', of([1, 2, 3]), of([4, 5, 6], [1, 2])],
    ['leaving a joint configuration for its old voters', of([4, 5, 6], [1, 2, 3]), of([1, 2, 3])],
    ['changing the voters of a joint configuration', of([4, 5], [1, 2]), of([4, 6], [1, 2])],
    ['a learner that votes', of([1, 2, 3]), of([1, 2, 3], [], [3])],
  ])('the checker reports the unsafe transition: %s', (_, from, to) => {
    expect(breaks(from, to)).toMatch(/./);
  });
});
