/** With default settings, `simulateStore()` finds each planted bug, and passes each corrected program. */
import { describe, expect, it } from 'vitest';
import {
  type SimulationFailure,
  type StoreFailureReport,
  simulateStore,
} from '../../../src/testing.ts';
import { sized } from '../../soak/sized.ts';
import { plantedBugs } from './planted-bugs.ts';

const size = sized({ short: { instances: 2, calls: 2 }, full: { seeds: 3 } });

describe.each(Object.entries(plantedBugs))('%s', (_, [program, faults]) => {
  it('is found, with the fewest faults', async () => {
    const failure = await simulateStore(program(false)).catch((error) => error);
    const { report } = failure as SimulationFailure<StoreFailureReport>;
    expect(report).toMatchObject({
      seed: 1,
      rule: 'check',
      faults: faults.map((kind) => ({ kind })),
    });
  });

  it('passes once it is corrected', async () => {
    const summary = await simulateStore({ ...program(true), ...size });
    expect(Object.keys(summary.faults)).toHaveLength(5);
    expect(summary.outcomes.confirmed).toBeGreaterThan(summary.runs);
  });
});
