/** How the runner parses the summary of a test program, especially an inconsistent one. */
import { describe, expect, it } from 'vitest';
import { readSumLine, resultOfProgram } from '../../scripts/test-runner/sum-line.mjs';

describe('parsing the summary line of a test program', () => {
  it('reads the passed, failed and skipped counts from the last line of output', () => {
    expect(readSumLine('hello\n12 passed, 0 failed\n')).toEqual({
      passed: 12,
      failed: 0,
      skipped: 0,
    });
    expect(readSumLine('1 passed, 2 failed, 3 skipped\r\n')).toEqual({
      passed: 1,
      failed: 2,
      skipped: 3,
    });
  });

  it.each(['', '12 passed', 'all 12 passed, 0 failed', '12 passed, 0 failed\nSegmentation fault'])(
    'finds no summary in the output %j',
    (output) => expect(readSumLine(output)).toBeUndefined(),
  );
});

describe('the result of an external test program', () => {
  const clean = { exitCode: 0, ending: 'ended with exit code 0' };
  const failed = { exitCode: 1, ending: 'ended with exit code 1' };
  const killed = { exitCode: undefined, ending: 'was ended by SIGKILL' };

  it("has the counts from the program's summary line", () => {
    const result = resultOfProgram('raft', { output: '2 passed, 1 failed, 1 skipped', ...failed });
    expect(result).toMatchObject({ suite: 'raft', passed: 2 });
    expect([result.failures.length, result.skips.length]).toEqual([1, 1]);
    expect(result.crash).toBeUndefined();
  });

  it.each([
    ['no summary line, despite a clean exit', 'done', clean],
    ['no failures, but a nonzero exit code', '2 passed, 0 failed', failed],
    ['no failures, but killed by a signal', '2 passed, 0 failed', killed],
    ['failures, but a clean exit', '2 passed, 1 failed', clean],
  ])('is a crash if the program ends with %s', (_, output, run) => {
    expect(resultOfProgram('raft', { output, ...run }).crash).toBeDefined();
  });
});
