/** Code asks for a behaviour by its name. Only the tables of levels and the stored marks name a release. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';
import { oldBehaviours } from '../../src/base/behaviours.ts';
import { minimumLevel } from '../../src/base/features.ts';

const source = path.resolve(import.meta.dirname, '../../src');

function filesMatching(pattern: RegExp): string[] {
  return readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .filter((file) => pattern.test(readFileSync(path.join(source, file), 'utf8')))
    .map((file) => file.replaceAll(path.sep, '/'))
    .sort();
}

it('no other source file names a release level', () => {
  expect(filesMatching(/'release-\d/)).toEqual([
    'base/behaviours.ts',
    'base/features.ts',
    'cluster/record/upgrade-marks.ts',
  ]);
});

it('only the code that replays old logs names a behaviour before the minimum level', () => {
  const names = Object.values(oldBehaviours).flat().join('|');
  const asks = String.raw`\b(has|hasBehaviour|releaseOf)\([^()]*'(${names})'`;
  const naming = filesMatching(new RegExp(String.raw`${asks}|\b(Old|Rule|old)Behaviours?\b`));
  expect(naming).toContain('primitives/view.ts');
  expect(naming.filter((file) => !file.startsWith('primitives/'))).toEqual([
    'base/behaviours.ts',
    'kv/machine.ts',
    'machine/known-commands.ts',
  ]);
});

it('the old behaviours end with the minimum level', () => {
  expect(Object.keys(oldBehaviours).at(-1)).toBe(minimumLevel);
});
