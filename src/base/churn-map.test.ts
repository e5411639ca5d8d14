import { expect, test } from 'vitest';
import { ChurnMap } from './churn-map.ts';

test('preserves entries and their order when it replaces its inner map', () => {
  const map = new ChurnMap<string, number>();
  map.set('old', -1);
  for (let at = 0; at < 2_000; at++) {
    map.set(`${at}`, at);
    expect(map.take(`${at - 2}`)).toBe(at >= 2 ? at - 2 : undefined);
  }
  expect([map.size, map.get('old'), map.get('0'), map.values()]).toEqual([
    3,
    -1,
    undefined,
    [-1, 1_998, 1_999],
  ]);
});
