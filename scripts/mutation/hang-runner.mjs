/**
 * A vitest runner that fails a test which hangs. It uses idle time and CPU time: on a busy machine a
 * wall-clock timeout would count a slow test as a killed mutant.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TestRunner } from 'vitest';

const checkEveryMs = 100;
const settlingTurns = 20;
/**
 * A test on virtual time leaves the event loop idle only while `advance()` waits for a handler that
 * never ends, so this many idle checks mean a hang.
 */
const idleChecksMax = 30;
/** Several times what the slowest test needs, because sharing a core also raises CPU time. */
const cpuMicrosecondsMax = 15_000_000;

export default class HangRunner extends TestRunner {
  /** @param {import('vitest').RunnerTestCase} test */
  async runTask(test) {
    // Let the previous test's background calls end. A simulation would trap their real timers.
    for (let turn = 0; turn < settlingTurns; turn++) await nextTurn();
    const started = process.cpuUsage();
    let idleMs = performance.nodeTiming.idleTime;
    let idleChecks = 0;
    let timer;
    const hung = new Promise((_, reject) => {
      timer = setInterval(() => {
        if (performance.nodeTiming.idleTime - idleMs > checkEveryMs / 2) idleChecks++;
        idleMs = performance.nodeTiming.idleTime;
        if (idleChecks >= idleChecksMax || process.cpuUsage(started).user > cpuMicrosecondsMax)
          reject(new Error('the test hangs'));
      }, checkEveryMs);
    });
    try {
      await Promise.race([TestRunner.getTestFn(test)(), hung]);
    } finally {
      clearInterval(timer);
    }
  }
}
