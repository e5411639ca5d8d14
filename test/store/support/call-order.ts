/** Checks the order of one instance's calls by the sums that they got from a counter of its own. */
import { expect } from 'vitest';

/** @param outcomes for each `add(1)` in call order: its sum, `unsure`, or false if it was not applied */
export function expectInOrder(outcomes: readonly unknown[]): void {
  let sum = 0;
  let unsure = 0;
  for (const [at, outcome] of outcomes.entries()) {
    if (outcome === 'unsure') unsure++;
    if (typeof outcome !== 'number') continue;
    expect(outcome, `call ${at}`).toBeGreaterThan(sum);
    expect(outcome, `call ${at}`).toBeLessThanOrEqual(sum + unsure + 1);
    sum = outcome;
    unsure = 0;
  }
}
