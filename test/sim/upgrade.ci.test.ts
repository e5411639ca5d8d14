/** A rolling upgrade under faults: both versions run side by side, and then only the new one. */
import { describe, expect, it } from 'vitest';
import { registerRunFor } from '../../src/sim/registers/register-run.ts';
import type { RegisterService } from '../../src/sim/registers/service.ts';
import { drawPlan, type FaultKind, type PlannedFault } from '../../src/sim/run/plan.ts';
import { run } from '../../src/sim/run/run.ts';

const fault = (id: number, kind: FaultKind, atMs: number): PlannedFault => {
  return { id, kind, atMs, forMs: 900, member: id, dice: [0.7, 0.2, 0.5] };
};

describe('a rolling upgrade of a simulated cluster', () => {
  it('switches all members at the same entry, despite crashes and a partition', async () => {
    const drawn = drawPlan(3, { members: 3, clientsPerMember: 3, thinkMs: 40, faults: [] });
    const faults = [
      fault(0, 'rolling-upgrade', 3_000),
      fault(1, 'partition', 3_500),
      fault(2, 'crash', 4_400),
      fault(3, 'transfer', 5_200),
    ];
    const plan = { ...drawn, faultyMs: 7_000, faults };
    const { subject, history } = registerRunFor(plan);
    const before = new Set<string>();
    const after: number[] = [];
    const { findings, story } = await run(plan, {
      ...subject,
      application: {
        ...subject.application,
        async step(service: RegisterService, context) {
          const { own, active } = service.versions!();
          before.add(`${own} while ${active} is active`);
          await subject.application.step(service, context);
        },
      },
      check(service, member) {
        after.push(service.versions!().active);
        return subject.check?.(service, member);
      },
    });
    expect(findings).toEqual([]);
    expect(story.filter(({ text }) => text.endsWith('is upgraded'))).toHaveLength(3);
    // One member may end up permanently dead, after it has announced its supported version.
    expect(after.length).toBeGreaterThanOrEqual(2);
    expect(new Set(after)).toEqual(new Set([2]));
    expect([...before]).toEqual(
      expect.arrayContaining(['1 while 1 is active', '2 while 1 is active', '2 while 2 is active']),
    );
    // The new command is rejected with a code before activation, and succeeds afterwards.
    const puts = history.operations.filter(
      ({ input }) => input.type === 'write' && input.value % 2 === 0,
    );
    expect(puts.some(({ outcome }) => outcome === 'void')).toBe(true);
    expect(puts.some(({ outcome }) => outcome === 'done')).toBe(true);
  });
});
