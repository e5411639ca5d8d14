/** `simulateStore()` in a user's Vitest, on a service with Drizzle and PGlite, and on examples/webhooks. */
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { NewProject, runMsMax } from './new-project.ts';

const root = join(import.meta.dirname, '../..');
const example = join(root, 'examples/webhooks');

test('both pass, and a missing transaction or idempotency key is found in each', {
  timeout: runMsMax,
}, () => {
  const project = new NewProject();
  onTestFinished(() => project.remove());
  const { pg } = JSON.parse(readFileSync(join(example, 'package.json'), 'utf8')).dependencies;
  const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
  const packages = [`pg@${pg}`, 'drizzle-orm@0.45.4', '@electric-sql/pglite@0.6.4'];
  project.npm('install', '--prefix', project.folder, ...quiet, ...packages);
  symlinkSync(root, project.tool('quorate'));
  symlinkSync(join(root, 'node_modules/vitest'), project.tool('vitest'));
  for (const file of ['database.mjs', 'webhooks.mjs'])
    cpSync(join(example, file), join(project.folder, file));
  const program = join(import.meta.dirname, 'programs/sql-simulations.mjs.txt');
  cpSync(program, join(project.folder, 'sql.test.mjs'));
  const vitest = [project.tool('vitest/vitest.mjs'), 'run', `--testTimeout=${runMsMax}`];
  expect(project.run(process.execPath, [...vitest, '--no-color'])).toMatch(/Tests +6 passed \(6\)/);
});
