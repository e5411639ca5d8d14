/**
 * Tests on other Node versions: the oldest that package.json supports, the LTS lines and the
 * newest. Only the quick tests that depend on Node itself are run: those of src/platform, and in the
 * soak tier also those that import its sockets and servers.
 */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, it } from 'vitest';
import { sized } from '../soak/sized.ts';
import { readProject } from '../tidy/project.ts';
import { NewProject } from './new-project.ts';
import { runVitest } from './run-vitest.ts';
import { node as nodeRuntime, oldestNodeVersion } from './runtimes.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const versions = sized({
  short: [oldestNodeVersion],
  full: [oldestNodeVersion, '22', '24', 'latest'],
});

const touchesNode = /^import .* from 'node:(dgram|http|https|http2|net|tls)';$/m;
const scope = sized({ short: 'src/platform/', full: '' });
const files = [...readProject(root, []).files]
  .filter(([path]) => /(?<!\.(ci|release|soak))\.test\.ts$/.test(path))
  .filter(([path, text]) => path.startsWith('src/platform/') || touchesNode.test(text))
  .map(([path]) => path)
  .filter((path) => path.startsWith(scope));

const project = new NewProject();
afterAll(() => project.remove());

describe("the test files that exercise Node's own APIs", () => {
  it('are found by the file search', () => {
    expect(files.length).toBeGreaterThan(20);
  });

  it.each(versions)('pass on Node %s', { timeout: 900_000 }, async (version) => {
    const node = nodeRuntime(project, version).command;
    const used = project.run(node, ['--version']).trim();
    if (version !== 'latest') expect(used).toMatch(new RegExp(`^v${version}\\b`));
    const result = await runVitest({
      node,
      root,
      files,
      results: join(project.folder, `${version}.json`),
    });
    // The run's summary shows only this message, and not the diff.
    const causes = result.failures.map(({ test, text }) => `${test}: ${text}`).join('\n');
    expect(result, causes).toMatchObject({ failures: [], skips: [] });
    expect(result.crash).toBeUndefined();
    expect(result.passed).toBeGreaterThan(files.length);
  });
});
