/**
 * `npm run mutation -- [--scope store|cluster] [--sample N] [--seed TEXT] [PATH…]`: mutation testing
 * with Stryker. Prints the mutants that survive, and fails if fewer than 85 % are killed.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { nameOf } from './mutation/sample-checker.mjs';
import { scopeNamed } from './mutation/scope.mjs';
import { loadStryker, strykerFolder } from './mutation/stryker.mjs';
import { root } from './set-up/root.mjs';

/** @typedef {import('./mutation/sample-checker.mjs').Mutant} Mutant */

const scoreMin = 85;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    scope: { type: 'string', default: 'store' },
    sample: { type: 'string' },
    seed: { type: 'string', default: String(Date.now()) },
  },
});
const size = Number(values.sample ?? Number.POSITIVE_INFINITY);
if (!(size >= 1)) throw new Error(`--sample is ${values.sample}: it must be 1 or more`);

process.chdir(root);
const files = scopeNamed(values.scope)
  .files()
  .filter((file) => positionals.length === 0 || positionals.some((path) => file.startsWith(path)));
if (files.length === 0) throw new Error(`no file in scope starts with ${positionals.join(', ')}`);
const { Stryker, Instrumenter, vitestPlugin } = await loadStryker();

// Ignore every mutant: Stryker still lists them but skips instrumenting, which is much faster.
const logger = { debug() {}, info() {}, warn: console.warn, isDebugEnabled: () => false };
/** @type {{ mutants: Mutant[] }} */
const { mutants } = await new Instrumenter(logger).instrument(
  files.map((name) => ({ name, mutate: true, content: readFileSync(name, 'utf8') })),
  { plugins: null, excludedMutations: [], ignorers: [{ shouldIgnore: () => 'only listed' }] },
);
const sample = mutants
  .map((mutant) => {
    const hash = createHash('sha256').update(`${values.seed} ${nameOf(mutant)}`);
    return { mutant, rank: hash.digest().readUIntBE(0, 6) };
  })
  .sort((a, b) => a.rank - b.rank)
  .slice(0, size)
  .map(({ mutant }) => mutant);
console.log(
  `${sample.length} of ${mutants.length} mutants in ${files.length} files, seed ${values.seed}`,
);

/** @type {(Mutant & { status: string, statusReason?: string })[]} */
const results = await new Stryker({
  mutate: sample.map(
    ({ fileName, location: { start, end } }) =>
      `${fileName}:${start.line + 1}:${start.column}-${end.line + 1}:${end.column}`,
  ),
  sample: sample.map(nameOf),
  plugins: [vitestPlugin, './scripts/mutation/sample-checker.mjs'],
  checkers: ['sample'],
  testRunner: 'vitest',
  vitest: { related: false },
  buildCommand: `node ${relative(root, fileURLToPath(new URL('./mutation/bundle.mjs', import.meta.url)))} ${values.scope}`,
  ignorePatterns: ['/*', '!/src', '!/test', '!/scripts', '!/package.json'],
  tempDirName: join(strykerFolder, 'sandboxes'),
  disableTypeChecks: false,
  concurrency: 1,
  timeoutMS: 60_000,
  dryRunTimeoutMinutes: 20,
  reporters: ['progress-append-only', 'json'],
  jsonReporter: { fileName: join(strykerFolder, 'report.json') },
}).runMutationTest();

const withStatus = (/** @type {string[]} */ ...wanted) =>
  results.filter(({ status }) => wanted.includes(status));
const timeouts = withStatus('Timeout');
// A timeout counts as a kill only if Stryker saw the mutated code run 100 times as often as the
// original ("Hit limit"). Any other timeout is undecided: a busy machine could have caused it.
const loops = timeouts.filter(({ statusReason }) => statusReason?.startsWith('Hit limit'));
const undecided = timeouts.filter((mutant) => !loops.includes(mutant));
const survivors = withStatus('Survived', 'NoCoverage');
for (const { fileName, location, replacement, status } of [...survivors, ...undecided]) {
  const place = `${relative(root, fileName)}:${location.start.line}:${location.start.column}`;
  console.log(`${status} ${place} ${replacement.replace(/\s+/g, ' ').slice(0, 80)}`);
}
const killed = withStatus('Killed').length + loops.length;
const score = (100 * killed) / (killed + survivors.length + undecided.length);
console.log(
  `${killed} killed (${loops.length} in endless loops), ${survivors.length} survived, ${undecided.length} timed out and count as survivors, ${withStatus('RuntimeError').length} not counted because they crashed the runner: ${score.toFixed(1)} %`,
);
process.exitCode = score >= scoreMin ? 0 : 1;
