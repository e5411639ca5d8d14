import { expect, it } from 'vitest';
import { cutAroundChange } from './shown.ts';

const state = (changed: number): string =>
  Array.from({ length: 500 }, (_, at) => `"order ${at}": ${at === 300 ? changed : 1}`).join(', ');

it('a long state is shortened to the text around the part that changed', () => {
  const shown = cutAroundChange(state(2), state(1), 200);
  expect(shown).toMatch(/^…, "order 29\d": 1, .*"order 300": 2, .*…$/);
  expect(shown.length).toBeLessThan(210);
});

it('a long state is shortened to its start if the change is there or nothing changed, and a short state is shown in full', () => {
  expect(cutAroundChange(state(1), state(1), 20)).toBe('"order 0": 1, "order…');
  expect(cutAroundChange('left: 7, more of it', 'left: 6, more of it', 8)).toBe('left: 7,…');
  expect(cutAroundChange('left: 7', '', 8)).toBe('left: 7');
});
