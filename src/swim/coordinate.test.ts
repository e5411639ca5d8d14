/** Coordinates evolve as Serf's do. The expected values come from Serf's own client. */
import { expect, test } from 'vitest';
import { SeededRandom } from '../base/seeded-random.ts';
import { type Coordinate, Coordinates, estimateRoundTripMs } from './coordinate.ts';

const at = (x: number, y: number, rest: Omit<Coordinate, 'vector'>): Coordinate => ({
  vector: [x, 0, 0, y, 0, 0, 0, 0],
  ...rest,
});

/** Three members. Each round trip grows by half of its initial value per round. */
const others = [
  { name: 'b', roundTripMs: 35, x: 0.02, y: -0.01, error: 0.4, adjustment: 0.003, height: 0.001 },
  { name: 'c', roundTripMs: 12, x: -0.03, y: 0.015, error: 0.2, adjustment: -0.002, height: 5e-4 },
  { name: 'd', roundTripMs: 80, x: 0.001, y: 0.04, error: 1.1, adjustment: 1e-4, height: 1e-5 },
];

test('network coordinates computed from eighteen round-trip samples match the values that Serf computes', () => {
  const coordinates = new Coordinates(new SeededRandom(1));
  const estimates: number[] = [];
  for (let round = 1; round <= 6; round++) {
    for (const { name, roundTripMs, x, y, ...rest } of others) {
      const other = at(x, y, rest);
      expect(coordinates.update(name, other, (roundTripMs * round) / 2)).toBe(true);
      if (round === 6) estimates.push(estimateRoundTripMs(coordinates.own, other));
    }
  }
  const { vector, error, adjustment, height } = coordinates.own;
  expect(vector[0]).toBeCloseTo(-0.034945693551553324, 8);
  expect(vector[3]).toBeCloseTo(-0.023855871017671143, 8);
  expect(error).toBeCloseTo(0.4785749631126025, 6);
  expect(adjustment).toBeCloseTo(0.009726790030398981, 8);
  expect(height).toBeCloseTo(0.00032245435521642665, 8);
  for (const [index, expected] of [61.606048, 35.827268, 83.437243].entries()) {
    expect(estimates[index]).toBeCloseTo(expected, 3);
  }
});

test('invalid samples are ignored', () => {
  const coordinates = new Coordinates(new SeededRandom(1));
  const before = coordinates.own;
  const fine = at(0, 0.1, { error: 1, adjustment: 0, height: 1e-5 });
  for (const [other, roundTripMs] of [
    [{ ...fine, vector: [1, 2] }, 5],
    [{ ...fine, height: Number.NaN }, 5],
    [fine, -1],
    [fine, 20_000],
  ] as const) {
    expect(coordinates.update('b', other, roundTripMs)).toBe(false);
  }
  expect(coordinates.own).toEqual(before);
});
