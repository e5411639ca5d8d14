/**
 * Combines suite results into one verdict. It is pure, so its rules can be unit-tested:
 *
 * - A crashed suite counts as one failure, whatever it reported earlier.
 * - A suite that ran nothing counts as one failure, unless a filter was given. Running no tests at
 *   all always fails.
 * - A skipped test must give a reason. In CI (`strictSkips`) it must also be listed as expected, or
 *   it counts as a failure.
 *
 * The runner must report "0 failed" only on real success.
 */

/**
 * @typedef {{ test: string, reason?: string | undefined }} Skip
 * @typedef {{ test: string, text: string }} Failure `text` may be empty where it was printed before
 * @typedef {object} SuiteResult
 * @property {string} suite
 * @property {number} passed
 * @property {Failure[]} failures
 * @property {Skip[]} skips
 * @property {string} [crash] why the suite did not finish
 *
 * @typedef {object} ExpectedSkip
 * @property {string} [test] a part of the test's name
 * @property {string} [reason] a part of the reason that the test gives
 * @property {'not-root' | 'not-linux' | 'windows'} [when] where it is expected; everywhere by default
 * @property {string} why
 *
 * @typedef {object} VerdictRules
 * @property {boolean} strictSkips
 * @property {boolean} selection whether a filter selected only some tests
 * @property {readonly ExpectedSkip[]} expectedSkips
 */

/**
 * @param {readonly SuiteResult[]} results
 * @param {VerdictRules} rules
 * @returns {{ lines: string[], exitCode: 0 | 1 }} the lines to print, ending with the summary
 */
export function verdict(results, rules) {
  const failures = results.flatMap((result) => [
    ...result.failures.map((failure) => ({ ...failure, test: `${result.suite}: ${failure.test}` })),
    ...suiteFailures(result, rules),
  ]);
  const skips = [];
  for (const result of results) {
    for (const skip of result.skips) {
      const named = { test: `${result.suite}: ${skip.test}`, reason: skip.reason };
      const problem = skipProblem(named, rules);
      if (problem === undefined) skips.push(named);
      else failures.push({ test: named.test, text: problem });
    }
  }
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  if (passed + failures.length + skips.length === 0) {
    failures.push({ test: 'all suites', text: 'No test ran.' });
  }

  const lines = [];
  for (const skip of skips) lines.push(`skipped ${skip.test} (${skip.reason})`);
  for (const failure of failures) {
    lines.push(`FAILED ${failure.test}`);
    for (const line of failure.text.split('\n')) if (line !== '') lines.push(`       ${line}`);
  }
  const skipped = skips.length > 0 ? `, ${skips.length} skipped` : '';
  lines.push(`${passed} passed, ${failures.length} failed${skipped}`);
  return { lines, exitCode: failures.length === 0 ? 0 : 1 };
}

/**
 * @param {SuiteResult} result
 * @param {VerdictRules} rules
 * @returns {Failure[]}
 */
function suiteFailures(result, rules) {
  if (result.crash !== undefined) {
    return [{ test: result.suite, text: `The suite did not end properly: ${result.crash}` }];
  }
  const count = result.passed + result.failures.length + result.skips.length;
  if (count === 0 && !rules.selection) {
    return [{ test: result.suite, text: 'The suite ran no test.' }];
  }
  return [];
}

/**
 * @param {Skip} skip
 * @param {VerdictRules} rules
 * @returns {string | undefined}
 */
function skipProblem(skip, rules) {
  if (skip.reason === undefined || skip.reason.trim() === '') {
    return 'Skipped without a reason. Give one: context.skip(condition, reason).';
  }
  if (!rules.strictSkips) return undefined;
  if (rules.expectedSkips.some((expected) => matches(skip, expected))) return undefined;
  return `Skipped (${skip.reason}), which nobody expects here; see test/expected-skips.json.`;
}

/**
 * @param {Skip} skip
 * @param {ExpectedSkip} expected
 */
function matches(skip, { test = '', reason = '' }) {
  return test + reason !== '' && skip.test.includes(test) && skip.reason?.includes(reason);
}

/**
 * The skips that are expected on one machine.
 * @param {readonly ExpectedSkip[]} all
 * @param {{ platform: string, uid: number | undefined }} machine
 */
export function skipsExpectedOn(all, { platform, uid }) {
  const holds = {
    'not-root': uid !== 0 || platform !== 'linux',
    'not-linux': platform !== 'linux',
    windows: platform === 'win32',
  };
  return all.filter(({ when }) => when === undefined || holds[when]);
}
