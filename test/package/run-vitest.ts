/** Runs test files of a checkout, and any programs they start, with another Node. */
import { execFile } from 'node:child_process';
import { delimiter, dirname, join } from 'node:path';
import { resultOfVitest } from '../../scripts/test-runner/suites.mjs';

interface Run {
  readonly node: string;
  readonly root: string;
  readonly files: readonly string[];
  /** Where it writes the results. */
  readonly results: string;
  readonly env?: Readonly<Record<string, string>>;
}

export function runVitest({ node, root, files, results, env: more }: Run) {
  const script = join(root, 'node_modules', 'vitest', 'vitest.mjs');
  const reporter = join(root, 'scripts', 'test-runner', 'vitest-reporter.mjs');
  const args = [script, 'run', ...files, `--reporter=${reporter}`];
  const env = {
    QUORATE_TEST_MODULES: join(dirname(results), 'modules'),
    ...process.env,
    PATH: `${dirname(node)}${delimiter}${process.env.PATH}`,
    QUORATE_TIER: 'test',
    // The flag --maxWorkers does not override the setting of vitest's projects.
    VITEST_MAX_WORKERS: '2',
    QUORATE_TEST_RESULTS: results,
    ...more,
  };
  return new Promise<ReturnType<typeof resultOfVitest>>((resolve) => {
    const child = execFile(node, args, { cwd: root, env, maxBuffer: 2 ** 28 }, () => {
      const ending = `ended with exit code ${child.exitCode}`;
      resolve(resultOfVitest('tests', results, ending));
    });
  });
}
