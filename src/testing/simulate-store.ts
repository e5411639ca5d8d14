/**
 * Runs the seeds of `simulateStore()`. A seed is complete in itself, and counts bound its work, never real
 * time. So it makes the same runs on every machine, and reports the same failure.
 */
import { SeededRandom } from '../base/seeded-random.ts';
import { virtualGlobals } from '../platform/virtual/virtual-globals.ts';
import type { Settings, StoreFaultKind, StoreSimulationSummary } from './options.ts';
import { giveUp, type Plan, phasesOf } from './plans.ts';
import { failureOf, nothingConfirmed } from './report.ts';
import { Run } from './run.ts';

const callsDefault = 6;
/** Fewer calls have fewer ways to overlap. */
const combinationsPerCall = 4;
const combinationsMax = 60;
/** The cost after which each phase ends, so that a large application gets fewer runs. */
const costMax = {
  firstCrashes: 30_000,
  outsideCrashes: 30_000,
  giveUps: 10_000,
  otherFaults: 30_000,
  laterCrashes: 6_000,
  combinations: 6_000,
};

export async function simulateSeeds(settings: Settings): Promise<StoreSimulationSummary> {
  const { seed: first, seeds } = settings;
  const outcomes = { confirmed: 0, rejected: 0, unknown: 0 };
  const faults: Partial<Record<StoreFaultKind, number>> = {};
  let runs = 0;
  let skippedPoints = 0;
  /** The latest run without faults that has passed, which may be the previous seed's. */
  let firstRun: Run | undefined;
  let slowsPolling = true;
  let firstError: unknown;

  async function play(plan: Plan, seed: number): Promise<Run> {
    const run = await new Run(settings, { ...plan, slowsPolling }).play();
    if (run.finding !== undefined) {
      const failure = await failureOf(run, seed, firstRun);
      if (failure !== undefined) throw failure;
      slowsPolling = false;
      return play(plan, seed);
    }
    firstError ??= run.clients.outcomes[0]?.error;
    runs++;
    for (const { state } of run.clients.outcomes) outcomes[state]++;
    for (const { kind } of run.stage.injected) faults[kind] = (faults[kind] ?? 0) + 1;
    return run;
  }

  async function playSeed(seed: number): Promise<void> {
    slowsPolling = true;
    const random = new SeededRandom(seed);
    const clean = { scenario: random.uint32(), calls: settings.calls ?? callsDefault, faults: [] };
    firstRun = await play(clean, seed);
    const { combination, firstCrashes, outsideCrashes, ...single } = phasesOf(
      clean,
      firstRun.stage.calls,
      settings,
      random,
    );
    const giveUps: Plan[] = [];
    const length = Math.min(combinationsPerCall * clean.calls, combinationsMax);
    const phases = {
      firstCrashes,
      outsideCrashes,
      ...single,
      giveUps,
      combinations: Array.from({ length }, combination),
    };
    for (const [phase, plans] of Object.entries(phases)) {
      let costLeft = costMax[phase as keyof typeof phases];
      for (const plan of plans) {
        if (costLeft <= 0) {
          if (phase !== 'combinations') skippedPoints++;
          continue;
        }
        const run = await play(plan, seed);
        costLeft -= run.cost;
        if (mayGiveUp(run)) giveUps.push({ ...plan, faults: [...plan.faults, giveUp] });
      }
    }
  }

  const restore = virtualGlobals();
  try {
    for (let at = 0; at < seeds; at++) await playSeed(first + at);
  } finally {
    restore();
  }
  if (outcomes.confirmed === 0) throw nothingConfirmed(first, firstError);
  return { seeds, runs, skippedPoints, outcomes, faults };
}

/** Whether the run's only fault has struck a request in its middle, which a client then repeated. */
function mayGiveUp({ stage, clients, plan }: Run): boolean {
  const [fault, other] = plan.faults;
  if (!stage.settings.faults.includes('give-up') || other !== undefined) return false;
  const isCut = clients.outcomes.some(({ state }) => state === 'unknown');
  return isCut && fault?.side === 'after' && fault.call.request !== undefined;
}
