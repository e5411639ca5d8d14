/** Code asks for a behaviour by its name. Only the tables of levels and the stored marks name a release. */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, it } from 'vitest';

it('no other source file names a release level', () => {
  const source = path.resolve(import.meta.dirname, '../../src');
  const naming = readdirSync(source, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .filter((file) => /'release-\d/.test(readFileSync(path.join(source, file), 'utf8')));
  expect(naming.map((file) => file.replaceAll(path.sep, '/')).sort()).toEqual([
    'base/behaviours.ts',
    'base/features.ts',
    'cluster/record/upgrade-marks.ts',
  ]);
});
