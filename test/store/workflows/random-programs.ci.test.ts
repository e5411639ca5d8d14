/** Random programs of races, maps, loops, children and patches, under latency, crashes, drains and outages. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { StepRecords } from '../../../src/store/workflows/step-records.ts';
import { sized } from '../../soak/sized.ts';
import { runTrial } from '../support/workflow-trial.ts';

it('random workflows replay the same outcomes, stop their losers, lose no event and match a plain interpreter', async () => {
  const seeds = sized({ short: 40, full: 120 });
  for (let seed = 1; seed <= seeds; seed++)
    expect(await runTrial(seed), `seed ${seed}`).toEqual([]);
}, 240_000);

it('control: the programs find a flipped race if an outcome can overtake an earlier one', async () => {
  const { set } = StepRecords.prototype;
  const spy = vi.spyOn(StepRecords.prototype, 'set').mockImplementation(function (
    this: StepRecords,
    step,
    key,
  ) {
    set.call(this, step, key);
    this.frontier = Math.max(this.frontier, step.order ?? 0);
  });
  onTestFinished(() => spy.mockRestore());
  let seed = 1;
  while (seed <= 150 && !(await runTrial(seed)).some((text) => text.includes('a replay differs')))
    seed++;
  expect(seed).toBeLessThanOrEqual(150);
}, 240_000);
