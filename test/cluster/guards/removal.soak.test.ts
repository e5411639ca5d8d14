/** Removes each guard of the safety arguments in turn, and checks that its test fails. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { guards } from './guards.ts';

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const vitest = pathOf('../../../node_modules/vitest/vitest.mjs');
const options = ['--config', pathOf('vitest.config.ts'), '--reporter', 'json'];

test.each(guards.map((guard, at) => [guard.says, at, guard.test] as const))(
  'a test fails without the guard of "%s"',
  (_, at, [file, name]) => {
    const { stdout } = spawnSync(process.execPath, [vitest, 'run', ...options, file, '-t', name], {
      cwd: pathOf('../../..'),
      env: { ...process.env, QUORATE_REMOVED_GUARD: String(at) },
      encoding: 'utf8',
    });
    // A file that no longer loads has no failed test, so it doesn't count.
    expect(JSON.parse(stdout).numFailedTests).toBeGreaterThan(0);
  },
);
