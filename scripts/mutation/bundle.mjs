/**
 * Runs in Stryker's sandbox, and bundles the tests with the instrumented sources. Vitest would otherwise
 * load hundreds of modules for each mutant, which takes longer than the tests.
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { scopeNamed } from './scope.mjs';

// Stryker counts only failed tests, so an error while loading a module must fail a test.
const suites = scopeNamed(process.argv[2])
  .tests()
  .map(
    (file) =>
      `describe('${file}', () => import('./${file}').catch((error) => it('loads', () => { throw error; })));`,
  );
writeFileSync('suites.mjs', `import { describe, it } from 'vitest';\n${suites.join('\n')}`);
await build({
  input: 'suites.mjs',
  platform: 'node',
  tsconfig: false,
  external: (id, importer) => importer !== undefined && /^[@a-z][\w-]/.test(id),
  transform: { target: 'node26' },
  output: { file: 'bundle.mjs', codeSplitting: false, keepNames: true },
});
writeFileSync('bundle.test.mjs', "import './bundle.mjs';");
writeFileSync(
  'vitest.config.mjs',
  `export default { test: {
    include: ['bundle.test.mjs'],
    runner: ${JSON.stringify(fileURLToPath(new URL('./hang-runner.mjs', import.meta.url)))},
    server: { deps: { external: [/bundle\\.mjs$/] } },
    testTimeout: 0,
    hookTimeout: 0,
  } };`,
);
