/** The limits, turns and order of tenants, through crashes, retries, overrides, restarts and recoveries. */
import { expect, it } from 'vitest';
import { sized } from '../../soak/sized.ts';
import { TenantTrial } from '../support/tenant-model.ts';

const seeds = sized({ short: 25, full: 1_000 });

it('every start agrees with the model', { timeout: 3_600_000 }, () => {
  const seen = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const trial = new TenantTrial(seed);
    try {
      trial.run(400);
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
    for (const what of Object.keys(trial.seen)) seen.add(what);
  }
  const obstacles = ['pause', 'concurrency', 'rate', 'group concurrency', 'backoff', 'adoption'];
  expect([...seen]).toEqual(
    expect.arrayContaining([...obstacles, 'full', 'turn', 'rerun', 'recovery']),
  );
});
