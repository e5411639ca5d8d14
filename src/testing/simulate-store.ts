/**
 * Runs the seeds of `simulateStore()`. A seed is complete in itself, and counts bound its work, never real
 * time. So it makes the same runs on every machine, and reports the same failure.
 */
import { SeededRandom } from '../base/seeded-random.ts';
import { virtualGlobals } from '../platform/virtual/virtual-globals.ts';
import type { Settings, StoreFaultKind, StoreSimulationSummary } from './options.ts';
import { type Plan, phasesOf } from './plans.ts';
import { failureOf } from './report.ts';
import { Run } from './run.ts';

const callsDefault = 6;
/** Fewer calls have fewer ways to overlap. */
const combinationsPerCall = 6;
const combinationsMax = 60;
/** The clock steps after which each phase ends, so that a large application gets fewer runs. */
const stepsMax = {
  firstCrashes: 100_000,
  otherFaults: 100_000,
  laterCrashes: 30_000,
  combinations: 20_000,
};

export async function simulateSeeds(settings: Settings): Promise<StoreSimulationSummary> {
  const { seed: first, seeds } = settings;
  const outcomes = { confirmed: 0, rejected: 0, unknown: 0 };
  const faults: Partial<Record<StoreFaultKind, number>> = {};
  let runs = 0;

  async function play(plan: Plan, seed: number): Promise<Run> {
    const run = await new Run(settings, plan).play();
    if (run.finding !== undefined) throw await failureOf(run, seed);
    runs++;
    for (const { state } of run.clients.outcomes) outcomes[state]++;
    for (const { kind } of run.stage.injected) faults[kind] = (faults[kind] ?? 0) + 1;
    return run;
  }

  async function playSeed(seed: number): Promise<void> {
    const random = new SeededRandom(seed);
    const clean = { scenario: random.uint32(), calls: settings.calls ?? callsDefault, faults: [] };
    const { calls } = (await play(clean, seed)).stage;
    const { combination, ...single } = phasesOf(clean, calls, settings, random);
    const length = Math.min(combinationsPerCall * clean.calls, combinationsMax);
    const phases = {
      ...single,
      combinations: Array.from({ length }, combination),
    };
    for (const [phase, plans] of Object.entries(phases)) {
      let stepsLeft = stepsMax[phase as keyof typeof phases];
      for (const plan of plans) if (stepsLeft > 0) stepsLeft -= (await play(plan, seed)).steps;
    }
  }

  const restore = virtualGlobals();
  try {
    for (let at = 0; at < seeds; at++) await playSeed(first + at);
  } finally {
    restore();
  }
  return { seeds, runs, outcomes, faults };
}
