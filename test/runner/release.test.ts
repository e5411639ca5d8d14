/** What `npm run release` demands of a checkout. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Checkout, paths, problemsOf } from '../../scripts/release/problems.mjs';
import { root } from '../../scripts/set-up/root.mjs';

const lockfile = (version: string, inner = version) =>
  JSON.stringify({ version, packages: { '': { version: inner } } });
const ownRow = '| 1.2.0 | the last commit with this version in `package.json` |\n';
const ready: Checkout['texts'] = {
  manifest: '{ "version": "1.2.0" }',
  lockfile: lockfile('1.2.0'),
  source: "export const version = '1.2.0';",
  changelog: '# Changelog\n\n## 1.2.0\n\n### Queues\n\n- New.\n\n## 1.1\n\n- Old.\n',
  list: `| Release | Commit |\n|---|---|\n${ownRow}| 1.1 | \`abc1234\` |\n`,
  tested: "export const releases = ['abc1234'];",
};
const problemsWith = (texts: Partial<Checkout['texts']>, git: Partial<Checkout> = {}) =>
  problemsOf({ texts: { ...ready, ...texts }, status: '', commit: 'c0ffee0', tagged: '', ...git });

test('a prepared checkout passes, also with its tag or with CRLF', () => {
  const crlf = Object.entries(ready).map(([name, text]) => [name, text.replaceAll('\n', '\r\n')]);
  expect(problemsWith({})).toEqual([]);
  expect(problemsWith({}, { tagged: 'c0ffee0' })).toEqual([]);
  expect(problemsWith(Object.fromEntries(crlf))).toEqual([]);
});

test.each([
  ['has the version 1.2.0-dev', { manifest: '{ "version": "1.2.0-dev" }' }],
  ['package-lock.json has the version 1.1.0', { lockfile: lockfile('1.1.0', '1.2.0') }],
  ['The root package in', { lockfile: lockfile('1.2.0', '1.1.0') }],
  ['version.ts has the version 1.2.0-dev', { source: "const version = '1.2.0-dev';" }],
  ['is "1.2.0 (unreleased)"', { changelog: '## 1.2.0 (unreleased)\n- New.' }],
  ['is "1.3.0"', { changelog: `## 1.3.0\n- Newer.\n${ready.changelog}` }],
  ['lists no change', { changelog: '## 1.2.0\n\n## 1.1\n- Old.' }],
  ['does not list this release', { list: ready.list.replace(ownRow, '') }],
  ['has no commit for 1.1', { list: `${ownRow}| 1.1 | the tag \`v1.1\` |` }],
  ['released.ts lacks abc1234', { tested: '' }],
])('it is rejected with "%s"', (message, texts) => {
  expect(problemsWith(texts)).toEqual([expect.stringContaining(message)]);
});

test('changed files and a tag on another commit are reported together', () => {
  expect(problemsWith({}, { status: '?? notes.md', tagged: 'abc1234' })).toEqual([
    expect.stringContaining('?? notes.md'),
    expect.stringContaining('v1.2.0 is already the tag of abc1234'),
  ]);
});

test("this repository's files are ready for a release, unless its version ends in -dev", () => {
  const read = (path: string) => readFileSync(join(root, path), 'utf8');
  const texts = Object.entries(paths).map(([name, path]) => [name, read(path)]);
  const isUnreleased = JSON.parse(read(paths.manifest)).version.endsWith('-dev');
  expect(problemsWith(Object.fromEntries(texts))).toEqual(
    isUnreleased ? [expect.stringContaining('without a suffix')] : [],
  );
});
