/**
 * Simulator runs of complete members: runs are deterministic, and selected seeds pass with all
 * faults.
 */
import { describe, expect, it } from 'vitest';
import { toJsonLines } from '../../src/sim/checkers/history.ts';
import { registerRun, registerRunFor } from '../../src/sim/registers/register-run.ts';
import { drawPlan, type FaultKind, planOf, quickHardware } from '../../src/sim/run/plan.ts';
import { run } from '../../src/sim/run/run.ts';

/**
 * Regression seeds. 13: members forgot that a membership change was committed, and waited for a
 * removed member. 1795246211086: a wiped member was readmitted before it was stopped permanently,
 * and the others then waited for it. 830000006: a member that had not opened its group kept voting,
 * and the checkers did not notice.
 */
const found = [13, 1795246211086, 830000006];

/**
 * Regression seeds on randomized hardware. 1795255125955: a read proceeded while a snapshot was
 * being installed into the store.
 */
const foundOnSlow = [1795255125955];

/** Regression seeds with constant membership changes. */
const foundInChanges = [
  // Two snapshots were received, one while the other was still being installed.
  810001041,
];
const changes: readonly FaultKind[] = [
  'crash',
  'crash-at-step',
  'crash-again',
  'power-cut',
  'partition',
  'isolate-leader',
  'slow-disk',
  'join',
  'remove',
  'replace',
  'wipe',
  'old-backup',
  'transfer',
];

describe('the simulator', () => {
  // Regression seeds run on fast hardware, as they did when they failed.
  const plans = [
    ...[2, 20, ...foundOnSlow].map((seed) => drawPlan(seed)),
    ...found.map((seed) => drawPlan(seed, { hardware: quickHardware })),
  ];
  it.each(plans)('finds no violation with faults of all kinds, seed $seed', async (plan) => {
    const { findings, operations } = await run(plan, registerRun().subject);
    expect(findings).toEqual([]);
    expect(operations.done).toBeGreaterThan(10);
    // The result of every completed operation was checked against its log position.
    expect(operations.placed).toBe(operations.done);
  });

  it('does not wait for a machine version to become active in a group that received no command', async () => {
    const { findings } = await run(drawPlan(1795255126086), registerRun().subject);
    expect(findings).toEqual([]);
  });

  it.each(foundInChanges)('finds no violation with membership changes, seed %i', async (seed) => {
    const plan = drawPlan(seed, { faults: changes, faultyMs: 5_000, hardware: quickHardware });
    const { findings } = await run(plan, registerRun().subject);
    expect(findings).toEqual([]);
  });
});

describe('repairs', () => {
  it('a member with a corrupt log is replaced while another is being removed', async () => {
    const { faults, ...plan } = drawPlan(302136);
    const faultyMs = 9_000;
    const early = faults.filter(({ atMs }) => atMs < faultyMs);
    const { findings } = await run({ ...plan, faultyMs, faults: early }, registerRun().subject);
    expect(findings).toEqual([]);
  });
});

describe('a member whose log has lost its tail', () => {
  it('fetches the missing entries from the other members', async () => {
    const wishes = { members: 3, thinkMs: 20, faultyMs: 6_000, hardware: quickHardware };
    const plan = drawPlan(2, { ...wishes, faults: ['lost-tail'] });
    const { findings, faults, story } = await run(plan, registerRun().subject);
    expect(findings).toEqual([]);
    expect(faults.get('lost-tail')).toBeGreaterThan(0);
    expect(story.some(({ text }) => text.endsWith('has repaired its log'))).toBe(true);
  });

  it('does not count towards a majority until its log has been durably repaired', async () => {
    const plan = planOf(1798163271131);
    const two = plan.faults.filter(({ id }) => id === 3 || id === 9);
    expect(two.map(({ kind }) => kind)).toEqual(['lost-tail', 'power-cut']);
    const { findings } = await run({ ...plan, faults: two }, registerRunFor(plan).subject);
    expect(findings).toEqual([]);
  });
});

describe("a process started from a copy of a running member's data", () => {
  it('is rejected by the cluster', async () => {
    const plan = drawPlan(2, { members: 3, thinkMs: 200, faultyMs: 4_000, faults: ['clone'] });
    const { findings, story } = await run(plan, registerRun().subject);
    expect(findings).toEqual([]);
    expect(story.some(({ text }) => text.endsWith('is rejected'))).toBe(true);
  });
});

describe('determinism', () => {
  it('the same seed twice gives the same log, byte for byte, and the same history', async () => {
    const plan = drawPlan(11, { faultyMs: 6_000 });
    const runs = [];
    for (let time = 0; time < 2; time++) {
      const lines: string[] = [];
      const { subject, history } = registerRun();
      const { digest } = await run(plan, subject, (line) => lines.push(line));
      const seen = toJsonLines(history.observed(({ type }) => type !== 'read'));
      runs.push({ log: lines.join('\n'), digest, seen });
    }
    const [first, second] = runs;
    expect(first?.log.length).toBeGreaterThan(100_000);
    expect(first?.log === second?.log).toBe(true);
    expect(first?.seen).toBe(second?.seen);
    expect(first?.digest).toBe(second?.digest);
  });
});
