/** Tests that a seed's plan is reproducible, honors its options and covers all kinds of faults. */
import { describe, expect, it } from 'vitest';
import { faultKinds, planOf } from './plan.ts';

const plans = Array.from({ length: 300 }, (_, seed) => planOf(seed));

describe('the simulation plan generated from a seed', () => {
  it('is the same each time, also as JSON', () => {
    expect(plans.map(({ seed }) => planOf(seed))).toEqual(plans);
    for (const plan of plans) expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
  });

  it('covers every kind of fault, both cluster sizes and every load level over many seeds', () => {
    const kinds = new Set(plans.flatMap(({ faults }) => faults.map(({ kind }) => kind)));
    expect(kinds).toEqual(new Set(faultKinds));
    expect(new Set(plans.map(({ members }) => members))).toEqual(new Set([3, 5]));
    const perSecond = plans.map((plan) => {
      return Math.round((1_000 * plan.members * plan.clientsPerMember) / plan.thinkMs / 50) * 50;
    });
    expect(new Set(perSecond)).toEqual(new Set([50, 100, 200, 300, 1_000]));
  });

  it('honors the given options', () => {
    const wishes = { members: 4, faultyMs: 700, faults: ['pause'], thinkMs: 9 } as const;
    const { faults, ...plan } = planOf(3, wishes);
    expect(plan).toMatchObject({ members: 4, faultyMs: 700, thinkMs: 9 });
    expect(faults.every(({ kind }) => kind === 'pause')).toBe(true);
    expect(planOf(3, { faults: [] }).faults).toEqual([]);
  });
});
