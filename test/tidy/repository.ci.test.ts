/** Checks this repository against the rules in test/tidy/rules/, which HACKING.md explains. */

import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { programs } from '../../scripts/programs.mjs';
import { isSource, readProject } from './project.ts';
import {
  adapterImports,
  direction,
  outsideImports,
  storeDirection,
  systemsUseEntryPoints,
} from './rules/direction.ts';
import { entryPointsAreDocumented, entryPointsAreExported } from './rules/entry-points.ts';
import {
  assertionTexts,
  awaitedProperties,
  fileLengths,
  fileNames,
  forbiddenWords,
  functionLengths,
  openings,
  reasonsInPlace,
} from './rules/files.ts';
import { purity } from './rules/purity.ts';
import { importsResolve, noCycles, noDeadFiles } from './rules/reach.ts';
import { hostIndependence, noInheritedFields } from './rules/replicated.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const startedByPath = [
  'src/worker/main.ts',
  'test/cluster/rigs/run-seeds.ts',
  'test/soak/property-seed.ts',
  'test/runner/byte-equality.ts',
  'test/runner/no-requests.ts',
  'test/runner/no-simulations.ts',
  'test/runner/shared-process.ts',
];
const project = readProject(root, [...Object.values(programs), ...startedByPath]);

it('loads the source and configuration files of the repository', () => {
  expect([...project.files.keys()].filter(isSource)).toContain('src/base/assert.ts');
  expect(project.files.has('package.json') && project.files.has('.ci/run')).toBe(true);
});

it.each([
  ['imports point downwards', direction],
  ['imports point downwards within the store', storeDirection],
  ['adapters import only the listed modules of the store', adapterImports],
  ['only platform/ imports Node modules, and packages are declared', outsideImports],
  ['systems use only public entry points', systemsUseEntryPoints],
  ['pure layers use no clock, randomness, timer, promise or platform', purity],
  ['replicated code does not depend on its host', hostIndependence],
  ['the store tests for no field with `in`', noInheritedFields],
  ['there are no import cycles', noCycles],
  ['every import resolves', importsResolve],
  ['no file is dead', noDeadFiles],
  ['files and folders are named in kebab-case after their subject', fileNames],
  ['no file is too long without a reason', fileLengths],
  ['every function fits on a screen', functionLengths],
  ['each module has an opening comment', openings],
  ['comments give the reason in place', reasonsInPlace],
  ['assertion messages are built only on failure', assertionTexts],
  ['tests await their properties', awaitedProperties],
  ['no forbidden words', forbiddenWords],
  ['package.json exports the entry points', entryPointsAreExported],
  ['the exports of entry points are documented', entryPointsAreDocumented],
])('the repository satisfies the rule: %s', (_, rule) => {
  expect(rule(project).join('\n')).toBe('');
});

it('only the runner knows the promise tracker', () => {
  const importers = (folder: string, pattern: RegExp) =>
    [...project.files.keys()].filter(
      (path) => path.startsWith(folder) && pattern.test(readFileSync(`${root}/${path}`, 'utf8')),
    );
  expect(importers('src/store/', /from '.*\/native-promises\//)).toEqual([
    'src/store/workflows/step-runner.ts',
  ]);
});
