/** The test suites. Each has a name and a function that runs it and returns its results. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { builtPath, programs } from '../programs.mjs';
import { compilerEnvironment, compilerFlags } from '../set-up/compiler.mjs';
import { root } from '../set-up/root.mjs';
import { memoryFolder } from './memory-folder.mjs';
import { runProgram } from './run-program.mjs';
import { resultOfProgram } from './sum-line.mjs';

/**
 * @typedef {'test' | 'ci' | 'release' | 'soak'} Tier
 * @typedef {object} RunOptions
 * @property {Tier} tier
 * @property {string[]} patterns path substrings that select tests; empty selects all
 * @property {boolean} coverage
 * @property {number} minutes how long each soak test may take
 * @property {boolean} format whether format and lint are checked too
 *
 * @typedef {import('./verdict.mjs').SuiteResult} SuiteResult
 * @typedef {{ name: string, run: () => Promise<SuiteResult> }} Suite
 */

const minuteMs = 60_000;

/**
 * These limits only catch hangs: a machine three times slower still finishes. The limit for soak
 * tests depends on their configured duration.
 */
const timeLimitMs = { test: 20 * minuteMs, ci: 75 * minuteMs, release: 75 * minuteMs };

/**
 * Long enough for twenty soak tests in sequence, and an hour for those of a fixed size. Each also
 * has its own timeout.
 * @param {number} minutes
 */
const soakLimitMs = (minutes) => Math.min((20 * minutes + 60) * minuteMs, 2 ** 31 - 1);

const reporterPath = fileURLToPath(new URL('./vitest-reporter.mjs', import.meta.url));

const raftScripts = process.env.QUORATE_RAFT_SUITE || join('..', 'shared', 'raft-suite');

/**
 * The suites that `options` selects, in run order, fastest first.
 * @param {RunOptions} options
 * @returns {Suite[]}
 */
export function suites(options) {
  const { tier } = options;
  if (tier === 'release' || tier === 'soak') {
    return [{ name: tier, run: () => runVitest(tier, options, options.patterns) }];
  }
  const checks = [
    ...(options.format ? [{ name: 'format', run: runFormatCheck }] : []),
    { name: 'types', run: runTypeCheck },
    // Check for the source folder, not the built program: a missing build must fail the suite.
    ...(existsSync(join(root, 'test', 'raft', 'suite'))
      ? [{ name: 'raft-suite', run: runRaftSuite }]
      : []),
  ];
  // A pattern that names a suite selects that suite. Any other pattern filters test files.
  const names = [...checks.map(({ name }) => name), 'tests'];
  const paths = options.patterns.filter((pattern) => !names.includes(pattern));
  const wanted = (/** @type {string} */ name) =>
    options.patterns.length === 0 || options.patterns.includes(name);
  return [
    ...checks.filter(({ name }) => wanted(name)),
    ...(wanted('tests') || paths.length > 0 ? vitestSuites(options, paths) : []),
  ];
}

/**
 * @param {RunOptions} options
 * @param {string[]} paths
 * @returns {Suite[]}
 */
function vitestSuites(options, paths) {
  const isWholeCiTier = options.tier === 'ci' && paths.length === 0;
  if (!isWholeCiTier || options.coverage) {
    return [{ name: 'tests', run: () => runVitest('tests', options, paths) }];
  }
  return [
    { name: 'tests', run: () => runVitest('tests', { ...options, tier: 'test' }, []) },
    { name: 'long tests', run: () => runLongTests(options) },
  ];
}

/**
 * Runs the CI tier's own tests. Their temporary files are in memory if possible. Tests of disk
 * failures mount their own ext4.
 * @param {RunOptions} options
 */
async function runLongTests(options) {
  const folder = mkdtempSync(join(memoryFolder() ?? tmpdir(), 'quorate-'));
  const remove = () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  // An interrupted run must not leave gigabytes in memory.
  process.once('exit', remove);
  const environment = { TMPDIR: folder, NODE_COMPILE_CACHE: join(folder, 'compiled') };
  try {
    return await runVitest('long tests', options, ['.ci.test.ts'], { folder, environment });
  } finally {
    remove();
    process.off('exit', remove);
  }
}

/**
 * @param {string} suite
 * @param {RunOptions} options
 * @param {string[]} paths path substrings that select test files; empty selects the entire tier
 * @param {{ folder?: string, environment?: Record<string, string> }} [how] the parent of the run's
 *   folder, and further environment variables
 * @returns {Promise<SuiteResult>}
 */
async function runVitest(suite, { tier, coverage, minutes }, paths, how = {}) {
  const { folder: parent = join(root, '.cache'), environment } = how;
  mkdirSync(parent, { recursive: true });
  const folder = mkdtempSync(join(parent, 'test-results-'));
  const resultsPath = join(folder, 'results.json');
  try {
    const { ending } = await runProgram(
      [
        // Transforming modules is mostly short-lived garbage and code that inlining does not speed up.
        '--min-semi-space-size=16',
        '--no-turbo-inlining',
        join('node_modules', 'vitest', 'vitest.mjs'),
        'run',
        ...paths,
        '--reporter=default',
        `--reporter=${reporterPath}`,
        ...(coverage ? ['--coverage'] : []),
      ],
      {
        timeLimitMs: tier === 'soak' ? soakLimitMs(minutes) : timeLimitMs[tier],
        environment: {
          ...environment,
          QUORATE_TIER: tier,
          QUORATE_SOAK_MINUTES: String(minutes),
          QUORATE_TEST_RESULTS: resultsPath,
          QUORATE_TEST_SHARED: folder,
          QUORATE_TEST_MODULES: moduleCache(),
          // Coverage counts only the modules that vitest loads.
          QUORATE_TEST_SOURCES: coverage ? '' : await compiledFolder(),
        },
      },
    );
    return resultOfVitest(suite, resultsPath, ending);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** @type {string | undefined} */
let moduleFolder;

/** The folder for transformed modules, which the suites of one run share. */
function moduleCache() {
  if (moduleFolder !== undefined) return moduleFolder;
  mkdirSync(join(root, '.cache'), { recursive: true });
  const folder = mkdtempSync(join(root, '.cache', 'test-modules-'));
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  moduleFolder = folder;
  return folder;
}

/** Compiles src/ once for all suites of a run. */
async function compiledFolder() {
  // Imported late: it needs a package that a fresh clone lacks when this file is loaded.
  const { compileSources } = await import('./compiled-sources.mjs');
  const folder = join(moduleCache(), 'compiled');
  if (!existsSync(folder)) compileSources(folder);
  return folder;
}

/**
 * @param {string} suite
 * @param {string} resultsPath
 * @param {string} ending a description of how vitest exited
 * @returns {SuiteResult}
 */
export function resultOfVitest(suite, resultsPath, ending) {
  if (!existsSync(resultsPath)) {
    return { suite, passed: 0, failures: [], skips: [], crash: `vitest ${ending}` };
  }
  /** @type {import('./vitest-reporter.mjs').VitestOutcome} */
  const { passed, failures, skips, interrupted } = JSON.parse(readFileSync(resultsPath, 'utf8'));
  /** @type {SuiteResult} */
  const result = { suite, passed, failures, skips };
  const ran = passed + failures.length + skips.length > 0;
  // The exit code must match the results, unless no test ran: vitest then exits with an error, and
  // verdict.mjs decides whether an empty run is a failure.
  const agrees = ending.endsWith(' code 0') === (failures.length === 0) || !ran;
  if (interrupted || !agrees) return { ...result, crash: `vitest ${ending}` };
  return result;
}

/** @returns {Promise<SuiteResult>} */
async function runRaftSuite() {
  const suite = 'raft-suite';
  if (!existsSync(resolve(root, raftScripts))) {
    const skip = { test: 'all scripts', reason: `${raftScripts} is not there` };
    return { suite, passed: 0, failures: [], skips: [skip] };
  }
  const program = builtPath(programs.raftSuite);
  return resultOfProgram(
    suite,
    await runProgram([program, raftScripts], { timeLimitMs: timeLimitMs.test }),
  );
}

/** @returns {Promise<SuiteResult>} */
async function runTypeCheck() {
  const tsc = join('node_modules', 'typescript', 'bin', 'tsc');
  const check = (/** @type {string} */ project) =>
    runCheck(
      'types',
      [tsc, '-p', project, ...compilerFlags],
      'every file has sound types',
      compilerEnvironment,
    );
  const all = await check('tsconfig.json');
  // The web pages are checked separately, because browsers have different globals.
  return all.passed === 0 ? all : check(join('web', 'tsconfig.json'));
}

/** @returns {Promise<SuiteResult>} */
function runFormatCheck() {
  const biome = join('node_modules', '@biomejs', 'biome', 'bin', 'biome');
  return runCheck('format', [biome, 'ci', '.'], 'every file is formatted and free of lint');
}

/**
 * Runs a tool as a suite with a single test, which passes if the tool exits with 0.
 * @param {string} suite
 * @param {string[]} args
 * @param {string} test
 * @param {Record<string, string>} [environment]
 * @returns {Promise<SuiteResult>}
 */
async function runCheck(suite, args, test, environment = {}) {
  const { exitCode, ending } = await runProgram(args, {
    timeLimitMs: timeLimitMs.test,
    environment,
  });
  if (exitCode === 0) return { suite, passed: 1, failures: [], skips: [] };
  if (exitCode === undefined) return { suite, passed: 0, failures: [], skips: [], crash: ending };
  return { suite, passed: 0, failures: [{ test, text: 'See above.' }], skips: [] };
}
