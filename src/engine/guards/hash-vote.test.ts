import { expect, test } from 'vitest';
import { agreedHash } from './hash-vote.ts';

test.each<[string, Record<number, number>, number[], number[], number | undefined]>([
  ['a majority decides at once', { 2: 7, 3: 7 }, [1, 2, 3], [], 7],
  ['a minority waits', { 1: 7, 3: 8 }, [1, 2, 3], [], undefined],
  ['learners have no say', { 1: 7, 4: 8, 5: 8 }, [1, 2, 3], [], undefined],
  ['the oldest wins a tie', { 9: 8, 2: 7 }, [9, 2], [], 7],
  ['a quarantined member does not break a tie', { 1: 8, 2: 7, 3: 8 }, [1, 2, 3], [1], 7],
  ['the only voter with the machine decides', { 3: 7 }, [1, 2, 3], [1, 2], 7],
  ['learners decide if no voter has the machine', { 4: 7 }, [1, 2], [1, 2], 7],
  ['nobody decides without reports', {}, [1], [1], undefined],
])('%s', (_, reports, voters, abstaining, expected) => {
  const hashes = new Map(Object.entries(reports).map(([id, hash]) => [Number(id), hash]));
  expect(agreedHash(hashes, voters, (id) => abstaining.includes(id))).toBe(expected);
});
