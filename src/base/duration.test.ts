import { expect, test } from 'vitest';
import { durationMs } from './duration.ts';

test('parses Go durations', () => {
  expect(
    ['0', '500ms', '30s', '1m30s', '1.5h', '250us'].map((text) => durationMs(text, 't')),
  ).toEqual([0, 500, 30_000, 90_000, 5_400_000, 0.25]);
  for (const text of ['', '30', 's', '-1s', '1d']) {
    expect(() => durationMs(text, '-t')).toThrow('not a valid duration');
  }
});
