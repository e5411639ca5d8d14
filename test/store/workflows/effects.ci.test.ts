/** Random programs against a ledger that honours idempotency keys. See `effect-trial.ts`. */

import { expect, it, onTestFinished, vi } from 'vitest';
import { SendOrStart } from '../../../src/primitives/workflow/send-or-start.ts';
import { MapSlots } from '../../../src/store/workflows/map-slots.ts';
import { PatchCheck } from '../../../src/store/workflows/patch-check.ts';
import { StepCommands } from '../../../src/store/workflows/step-commands.ts';
import { DerivedIds } from '../../../src/store/writes/derived-ids.ts';
import { sized } from '../../soak/sized.ts';
import { runEffectTrial } from '../support/effect-trial.ts';
import { allowMismatches } from '../support/lenient-runs.ts';

it(
  'every effect happens under one key, or is reported, and nothing is lost, through deploys, rollbacks, retries and recoveries',
  async () => {
    for (let seed = 1; seed <= sized({ short: 100, full: 10_000 }); seed++)
      expect(
        await runEffectTrial(seed, seed <= sized({ short: 40, full: 10_000 })),
        `seed ${seed}`,
      ).toEqual([]);
  },
  sized({ short: 240_000, full: 7_200_000 }),
);

it('the record of a parallel lane does not hide a crash right after a patch', async () => {
  expect(await runEffectTrial(8_853, false)).toEqual([]);
});

const { about } = StepCommands.prototype;

it.each([
  [
    'old code ignores patches',
    'in both versions',
    () => {
      // The run would fail before it repeats anything.
      allowMismatches();
      return vi.spyOn(PatchCheck.prototype, 'add').mockReturnValue();
    },
  ],
  [
    'pushes get random ids',
    'under two keys',
    () => vi.spyOn(DerivedIds.prototype, 'apply').mockImplementation((_, prepared) => prepared),
  ],
  [
    "a map's keys go by position",
    'one key covers',
    () => vi.spyOn(MapSlots.prototype, 'slotOf').mockImplementation((index) => index),
  ],
  [
    'send-or-start drops its event',
    'is lost',
    () => vi.spyOn(SendOrStart.prototype, 'send').mockReturnValue(),
  ],
  [
    'an aborted step counts as failed',
    'is not reported',
    () =>
      vi.spyOn(StepCommands.prototype, 'about').mockImplementation(function (
        this: StepCommands,
        call,
        action,
        rule,
        own,
        options,
      ) {
        return about.call(this, call, action, rule, { ...own, isCutOff: undefined }, options);
      }),
  ],
])(
  'control: the programs notice if %s',
  async (_, problem, inject) => {
    const spy = inject();
    onTestFinished(() => spy.mockRestore());
    const hasBusiness = problem === 'one key covers' || problem === 'is lost';
    let seed = 1;
    while (
      seed <= 150 &&
      !(await runEffectTrial(seed, hasBusiness)).some((text) => text.includes(problem))
    )
      seed++;
    expect(seed).toBeLessThanOrEqual(150);
  },
  240_000,
);
