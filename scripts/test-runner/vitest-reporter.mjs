/**
 * A vitest reporter that writes all results to the file in `QUORATE_TEST_RESULTS`. It updates the
 * file after each test file, so a killed run still shows what failed and what was running. The run
 * is marked as interrupted until it ends.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { relative, sep } from 'node:path';
import { root } from '../set-up/root.mjs';

/**
 * @typedef {object} VitestOutcome
 * @property {number} passed
 * @property {import('./verdict.mjs').Failure[]} failures
 * @property {import('./verdict.mjs').Skip[]} skips
 * @property {boolean} interrupted
 */

export default class ResultsReporter {
  /** Test files that are still running. */
  #running = new Set();
  /** @type {VitestOutcome} */
  #soFar = emptyOutcome(true);

  /** @param {import('vitest/node').TestModule} module */
  onTestModuleStart(module) {
    this.#running.add(pathOf(module));
    this.#writeSoFar();
  }

  /** @param {import('vitest/node').TestModule} module */
  onTestModuleEnd(module) {
    this.#running.delete(pathOf(module));
    collect(module, this.#soFar);
    this.#writeSoFar();
  }

  #writeSoFar() {
    const unended = [...this.#running].map((test) => ({ test, text: 'It was still under way.' }));
    write({ ...this.#soFar, failures: [...this.#soFar.failures, ...unended] });
  }

  /**
   * @param {readonly import('vitest/node').TestModule[]} modules
   * @param {readonly { message?: string, stack?: string, VITEST_TEST_PATH?: string }[]} unhandledErrors
   * @param {import('vitest/node').TestRunEndReason} reason
   */
  onTestRunEnd(modules, unhandledErrors, reason) {
    const outcome = emptyOutcome(reason === 'interrupted');
    for (const module of modules) collect(module, outcome);
    for (const { message = '', stack = '', VITEST_TEST_PATH: path } of unhandledErrors) {
      const frames = stack.split('\n').filter((line) => /^\s+at /.test(line));
      const file = path === undefined ? [] : [`while running ${relative(root, path)}`];
      const text = [message, ...frames.slice(0, 5), ...file].join('\n');
      outcome.failures.push({ test: 'an error outside any test', text });
    }
    write(outcome);
  }
}

/**
 * @param {boolean} interrupted
 * @returns {VitestOutcome}
 */
function emptyOutcome(interrupted) {
  return { passed: 0, failures: [], skips: [], interrupted };
}

/** @param {VitestOutcome} outcome */
function write(outcome) {
  const path = process.env.QUORATE_TEST_RESULTS;
  if (path === undefined) return;
  // Write and rename, so that the file is complete even if the run is killed mid-write.
  writeFileSync(`${path}.new`, JSON.stringify(outcome));
  renameSync(`${path}.new`, path);
}

/** @param {import('vitest/node').TestModule} module */
function pathOf(module) {
  return relative(root, module.moduleId).split(sep).join('/');
}

/**
 * @param {import('vitest/node').TestModule} module
 * @param {VitestOutcome} outcome
 */
function collect(module, outcome) {
  const file = pathOf(module);
  for (const error of module.errors()) outcome.failures.push({ test: file, text: error.message });
  for (const suite of module.children.allSuites()) {
    // Errors in beforeAll and afterAll belong to the suite, not to a test.
    for (const error of suite.errors()) {
      outcome.failures.push({ test: `${file} > ${suite.fullName}`, text: error.message });
    }
  }
  for (const test of module.children.allTests()) {
    const name = `${file} > ${test.fullName}`;
    const result = test.result();
    if (result.state === 'passed') outcome.passed++;
    else if (result.state === 'skipped') outcome.skips.push({ test: name, reason: result.note });
    else if (result.state === 'failed') {
      outcome.failures.push({
        test: name,
        text: result.errors.map((each) => each.message).join('\n'),
      });
    } else {
      outcome.failures.push({ test: name, text: 'It never ended.' });
    }
  }
}
