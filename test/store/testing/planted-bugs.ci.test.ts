/** With default settings, `simulateStore()` finds each planted bug, and passes each corrected program. */
import { expect, it } from 'vitest';
import {
  type SimulationFailure,
  type StoreFailureReport,
  simulateStore,
} from '../../../src/testing.ts';
import { sized } from '../../soak/sized.ts';
import { plantedBugs } from './planted-bugs.ts';

const bugs = Object.entries(plantedBugs);

it.each(bugs)('finds %s, with the fewest faults', async (_, [program, faults]) => {
  const failure = await simulateStore(program(false)).catch((error) => error);
  const { report } = failure as SimulationFailure<StoreFailureReport>;
  expect(report).toMatchObject({
    seed: 1,
    rule: 'check',
    faults: faults.map((kind) => ({ kind })),
  });
});

/** Once corrected, it is the same program as the charge with a key. */
const duplicate = 'a confirmation without flush()';
const runSmall = [
  'a holder that ignores the loss of its lock',
  'work that a handler does not await',
];

it.each(bugs.filter(([name]) => name !== duplicate))(
  'passes the correction of %s',
  async (name, [program]) => {
    const short = runSmall.includes(name) ? { instances: 2, calls: 2 } : {};
    const size = sized<object>({ short, full: { seeds: 3 } });
    const summary = await simulateStore({ ...program(true), ...size });
    expect(Object.keys(summary.faults).filter((kind) => kind !== 'give-up')).toHaveLength(5);
    expect(summary.outcomes.confirmed).toBeGreaterThan(summary.runs);
  },
);
