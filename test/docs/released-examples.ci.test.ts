/** The examples in the latest release's manual run on this build, apart from the breaks that the changelog lists. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { latestRelease } from '../compat/released.ts';
import { fences } from '../tidy/examples.ts';
import { guideExamples, root } from './guide-examples.ts';
import { runExample } from './run-example.ts';

/** The examples that no longer run, by their place in the release, each with words from its upgrade step. */
const breaks: Readonly<Record<string, string>> = {};

/** What the services print that have no `// =>` comment. */
const firstLines: Readonly<Record<string, string>> = {
  'README.md:19': 'a sent a mail to ada',
  'docs/guides/getting-started.md:33': 'tick 1 from a',
};

const git = (...args: string[]) => execFileSync('git', args, { cwd: root, encoding: 'utf8' });
const isInHistory =
  spawnSync('git', ['cat-file', '-e', `${latestRelease}^{commit}`], { cwd: root }).status === 0;
const pages = isInHistory
  ? git('grep', '-l', '^```ts', latestRelease, '--', 'README.md', 'docs').trim().split('\n')
  : [];
const released = pages.flatMap((page) =>
  fences(git('show', page), page.slice(`${latestRelease}:`.length), 1),
);

// The other tests run the examples that are still in the manual.
const current = new Set(guideExamples.map(({ code }) => code));
const changed = released.filter(({ place, code }) => !current.has(code) && !(place in breaks));

it.each(changed)(
  'the released example at $place runs and prints its documented output',
  ({ place, code }) => runExample(code, firstLines[place]),
);

it('each break names a released example, and has an upgrade step in the changelog', (context) => {
  context.skip(!isInHistory, `the history here does not have ${latestRelease}`);
  const places = released.map(({ place }) => place);
  expect(places).toEqual(expect.arrayContaining(Object.keys({ ...breaks, ...firstLines })));
  const [, newest = ''] = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^## /m);
  const steps = newest.split(/^### /m).find((section) => section.startsWith('Upgrade steps'));
  for (const [place, words] of Object.entries(breaks)) expect(steps, place).toContain(words);
});
