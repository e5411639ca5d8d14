/** Random workflows that call commands. See `command-trial.ts`. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { Batch } from '../../../src/store/machines/batch.ts';
import { Work } from '../../../src/store/runtime/work.ts';
import { runCommandTrial } from '../support/command-trial.ts';

const { keepResult } = Batch.prototype;
function withoutHolders(this: Batch, ...[key, kept]: Parameters<Batch['keepResult']>) {
  keepResult.call(this, key, { ...kept, holders: [] });
}

it('each command takes effect once, and no key outlives its time', async () => {
  for (let seed = 1; seed <= 25; seed++)
    expect(await runCommandTrial(seed), `seed ${seed}`).toEqual([]);
}, 240_000);

it.each([
  [
    'holding keys',
    () => vi.spyOn(Batch.prototype, 'keepResult').mockImplementation(withoutHolders),
    'took effect 2 times',
  ],
  [
    'releasing them',
    () => vi.spyOn(Work.prototype, 'succeeded').mockReturnValue(),
    'outlives its work',
  ],
] as const)('control: without %s, a trial finds it', async (_, disable, problem) => {
  const spy = disable();
  onTestFinished(() => spy.mockRestore());
  expect(await runCommandTrial(1)).toContainEqual(expect.stringContaining(problem));
});
