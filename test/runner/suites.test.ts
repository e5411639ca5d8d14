/** Which suites a command line asks for. */
import { existsSync } from 'node:fs';
import { expect, it } from 'vitest';
import { root } from '../../scripts/set-up/root.mjs';
import { sizedFiles } from '../../scripts/test-runner/sized-files.mjs';
import { slowFiles } from '../../scripts/test-runner/slowest-first.mjs';
import { type RunOptions, suites } from '../../scripts/test-runner/suites.mjs';
import { readProject } from '../tidy/project.ts';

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

it('runs the long tests as a suite of their own in the whole CI tier', () => {
  expect(names({ tier: 'ci' }).slice(-2)).toEqual(['tests', 'long tests']);
  expect(names({ tier: 'ci', patterns: ['raft/log'] })).toEqual(['tests']);
  expect(names({ tier: 'ci', coverage: true })).not.toContain('long tests');
  expect(names({})).not.toContain('long tests');
});

it('lists only existing files as slow', () => {
  expect(slowFiles.filter((path) => !existsSync(path))).toEqual([]);
});

it('runs every file whose size depends on the tier in the soak tier', () => {
  const importers = [...readProject(root, []).files]
    .filter(([, text]) => /^import .*\/sized\.ts';$/m.test(text))
    .map(([path]) => path);
  expect(importers.sort()).toEqual(sizedFiles);
});

it.each(['release', 'soak'] as const)('runs only its own suite in the %s tier', (tier) => {
  expect(names({ tier })).toEqual([tier]);
});
