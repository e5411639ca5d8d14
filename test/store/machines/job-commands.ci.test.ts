/** Random workflows that call commands. See `command-trial.ts`. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Work } from '../../../src/store/runtime/running-work.ts';
import { runCommandTrial } from '../support/command-trial.ts';

it('each command takes effect once, and no key outlives its time', async () => {
  for (let seed = 1; seed <= 25; seed++)
    expect(await runCommandTrial(seed), `seed ${seed}`).toEqual([]);
}, 240_000);

it.each([
  ['needs', 'took effect 2 times'],
  ['succeeded', 'outlives its work'],
] as const)(
  'control: without Work.%s, a trial finds that something %s',
  async (method, problem) => {
    const spy = vi.spyOn(Work.prototype, method).mockReturnValue(false as never);
    onTestFinished(() => spy.mockRestore());
    expect(await runCommandTrial(1)).toContainEqual(expect.stringContaining(problem));
  },
);
