/** Which suites a command line asks for. */
import { expect, it } from 'vitest';
import { type RunOptions, suites } from '../../scripts/test-runner/suites.mjs';

const everything: RunOptions = {
  tier: 'test',
  patterns: [],
  coverage: false,
  minutes: 10,
  format: false,
};

const names = (options: Partial<RunOptions>) =>
  suites({ ...everything, ...options }).map(({ name }) => name);

it('selects the type check and the tests by default, and the format check on request', () => {
  expect(names({})).toEqual(expect.arrayContaining(['types', 'tests']));
  expect(names({})).not.toContain('format');
  expect(names({ format: true })).toContain('format');
});

it('treats a pattern as a suite name if it matches one, and otherwise as a file filter', () => {
  expect(names({ patterns: ['types'] })).toEqual(['types']);
  expect(names({ patterns: ['tests'] })).toEqual(['tests']);
  expect(names({ patterns: ['raft/log'] })).toEqual(['tests']);
  expect(names({ patterns: ['types', 'raft/log'] })).toEqual(['types', 'tests']);
});

it('runs only the soak suite in the soak tier', () => {
  expect(names({ tier: 'soak' })).toEqual(['soak']);
});
