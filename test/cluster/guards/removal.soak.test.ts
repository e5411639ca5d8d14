/** Removes each guard of the safety arguments in turn, and checks that its test fails. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { type Guard, guards } from './guards.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const config = '{ test: { server: { deps: { external: [/bundle/] } }, testTimeout: 600_000 } }';

/** Bundles the test, because vitest would take ten times as long to load its modules. */
async function writeWithout({ removal: [file, find, replace], test }: Guard, folder: string) {
  const transform = (code: string, id: string) =>
    id === join(root, 'src', file) ? code.replace(find, () => replace) : undefined;
  await build({
    input: join(root, test[0]),
    platform: 'node',
    tsconfig: false,
    treeshake: false,
    external: (id, importer) => importer !== undefined && /^[@a-z][\w-]/.test(id),
    plugins: [{ name: 'remove-guard', transform }],
    output: { file: join(folder, 'bundle.mjs'), codeSplitting: false },
  });
  writeFileSync(join(folder, 'guard.test.mjs'), "import './bundle.mjs';");
  writeFileSync(join(folder, 'vitest.config.mjs'), `export default ${config};`);
}

test.each(guards.map((guard) => [guard.says, guard] as const))(
  'a test fails without the guard of "%s"',
  async (_, guard) => {
    mkdirSync(join(root, '.cache'), { recursive: true });
    const folder = mkdtempSync(join(root, '.cache', 'guard-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    await writeWithout(guard, folder);
    const vitest = join(root, 'node_modules/vitest/vitest.mjs');
    const report = join(folder, 'report.json');
    const args = [vitest, 'run', '--reporter=json', `--outputFile=${report}`, '-t', guard.test[1]];
    spawnSync(process.execPath, args, { cwd: folder, stdio: 'ignore' });
    // A file that no longer loads has no failed test, so it doesn't count.
    expect(JSON.parse(readFileSync(report, 'utf8')).numFailedTests).toBeGreaterThan(0);
  },
);
