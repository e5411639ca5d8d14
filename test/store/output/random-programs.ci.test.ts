/** The output of random workflows and of a handler, under crashes, timeouts, lost replies, cancels, retries and recoveries. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { OutputWriter } from '../../../src/store/output/output-writer.ts';
import { sized } from '../../soak/sized.ts';
import { runOutputTrial } from '../support/output-trial.ts';

it('every reader ends, and holds exactly the chunks of the successful attempts, in order', async () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= sized({ short: 40, full: 400 }); seed++) {
    const { problems, kinds } = await runOutputTrial(seed);
    expect(problems, `seed ${seed}`).toEqual([]);
    for (const kind of kinds) seen.add(kind.includes('/') ? 'reset step' : kind);
  }
  expect([...seen].sort()).toEqual([
    ...['end cancelled', 'end completed', 'end failed'],
    ...['reset all', 'reset handler', 'reset step'],
  ]);
}, 600_000);

it.each(['flush', 'giveUp'] as const)(
  'control: the trial finds a wrong output without %s()',
  async (method) => {
    const spy = vi.spyOn(OutputWriter.prototype, method).mockImplementation(async () => {});
    onTestFinished(() => spy.mockRestore());
    const isFound = async (seed: number) =>
      (await runOutputTrial(seed)).problems.some((text) => text.includes('the output is wrong'));
    let seed = 1;
    while (seed <= 40 && !(await isFound(seed))) seed++;
    expect(seed).toBeLessThanOrEqual(40);
  },
  240_000,
);
