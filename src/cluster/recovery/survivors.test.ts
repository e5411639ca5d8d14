import { expect, test } from 'vitest';
import { bestSurvivor, type Survivor } from './survivors.ts';

type End = readonly [index: number, term: number];

/** A member that has applied up to `applied`. `tail` has the last entry of each later term. */
function survivor(name: string, [index, term]: End, tail: End[], isComplete = true): Survivor {
  const ends = tail.map((end) => ({ index: end[0], term: end[1] }));
  const groups = [{ name: 'store', index, term, tail: ends }];
  return { name, address: '', clusterId: 1, position: { groups, hasQuorum: false, isComplete } };
}

function best(survivors: Survivor[], backup?: End, name = 'store'): string | undefined {
  const ends = backup && { ends: [{ name, index: backup[0], term: backup[1] }] };
  const chosen = bestSurvivor(survivors, ends)?.name;
  expect(bestSurvivor(survivors.toReversed(), ends)?.name).toBe(chosen);
  return chosen;
}

test('the later term wins, and then the longer log, applied or not', () => {
  expect(
    best([
      survivor('long', [9, 1], []),
      survivor(
        'late',
        [5, 1],
        [
          [6, 1],
          [7, 2],
        ],
      ),
    ]),
  ).toBe('late');
  expect(best([survivor('applied', [8, 2], []), survivor('logged', [5, 2], [[9, 2]])])).toBe(
    'logged',
  );
});

test('an incomplete member is never chosen', () => {
  expect(best([survivor('joining', [9, 2], [], false), survivor('voter', [5, 1], [])])).toBe(
    'voter',
  );
});

test('a survivor must have every entry of the backup', () => {
  const only = [
    survivor(
      'a',
      [5, 1],
      [
        [6, 1],
        [8, 2],
      ],
    ),
  ];
  expect(
    [
      [5, 1],
      [6, 1],
      [7, 2],
      [8, 2],
    ].map(([index, term]) => best(only, [index!, term!])),
  ).toEqual(Array(4).fill('a'));
  expect([best(only, [7, 3]), best(only, [9, 2]), best(only, [1, 1], 'other')]).toEqual(
    Array(3).fill(undefined),
  );
  expect(best([survivor('short', [5, 1], [])], [6, 1])).toBeUndefined();
});
