/** Decides whether a checkout can be released. It does no I/O. */

/** The files that {@link problemsOf} reads. */
export const paths = {
  manifest: 'package.json',
  lockfile: 'package-lock.json',
  source: 'src/base/version.ts',
  changelog: 'CHANGELOG.md',
  list: 'docs/reference/compatibility.md',
  tested: 'test/compat/released.ts',
};

/**
 * @typedef {object} Checkout
 * @property {Record<keyof typeof paths, string>} texts the contents of {@link paths}
 * @property {string} status the output of `git status --porcelain`
 * @property {string} commit the hash of HEAD
 * @property {string} tagged the commit that the version's tag names, or '' if there is no such tag
 */

/**
 * Returns everything that prevents a release, each with its remedy.
 * @param {Checkout} checkout
 * @returns {string[]}
 */
export function problemsOf({ texts, status, commit, tagged }) {
  const { version } = JSON.parse(texts.manifest);
  const problems = [];
  if (status !== '')
    problems.push(`The working tree has changes. Commit or remove them:\n${status}`);
  if (!/^\d+\.\d+\.\d+$/.test(version)) {
    const remedy = 'Set one such as 1.2.0, without a suffix.';
    return [...problems, `${paths.manifest} has the version ${version}. ${remedy}`];
  }
  if (tagged !== '' && tagged !== commit)
    problems.push(`v${version} is already the tag of ${tagged}. Raise the version.`);
  return [
    ...problems,
    ...versionProblems(texts, version),
    ...changelogProblems(texts.changelog, version),
    ...listProblems(texts, version),
  ];
}

/** @param {Checkout['texts']} texts @param {string} version */
function versionProblems(texts, version) {
  const lockfile = JSON.parse(texts.lockfile);
  const copies = [
    [paths.lockfile, lockfile.version],
    [`The root package in ${paths.lockfile}`, lockfile.packages[''].version],
    [paths.source, /version = '(.*)'/.exec(texts.source)?.[1]],
  ];
  return copies
    .filter(([, found]) => found !== version)
    .map(([place, found]) => `${place} has the version ${found}. Set it to ${version}.`);
}

/** @param {string} changelog @param {string} version */
function changelogProblems(changelog, version) {
  const [, newest = ''] = changelog.split(/^## /m);
  const [heading] = newest.split(/\r?\n/);
  if (heading !== version)
    return [`The first section of ${paths.changelog} is "${heading}". Name it "## ${version}".`];
  if (!/^- /m.test(newest))
    return [`${paths.changelog} lists no change under ${version}. Say what users will notice.`];
  return [];
}

/** @param {Checkout['texts']} texts @param {string} version */
function listProblems({ list, tested }, version) {
  const rows = [...list.matchAll(/^\| (\d[\d.]+) \| (.*?) \|/gm)];
  // A commit cannot contain its own hash, and its tag does not exist yet.
  const ownRow = `| ${version} | the last commit with this version in \`package.json\` |`;
  const problems = list.includes(ownRow)
    ? []
    : [`${paths.list} does not list this release. Add the row: ${ownRow}`];
  for (const [, release, cell = ''] of rows.filter(([, release]) => release !== version)) {
    const commit = /^`([0-9a-f]{7,40})`$/.exec(cell)?.[1];
    if (commit === undefined)
      problems.push(`${paths.list} has no commit for ${release}. Replace "${cell}" with its hash.`);
    else if (!tested.includes(`'${commit}'`))
      problems.push(`${paths.tested} lacks ${commit}, the commit of ${release}. Add it.`);
  }
  return problems;
}
