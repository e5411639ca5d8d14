/** Shrinks a failed run, and describes it. */
import { replay } from '../platform/process/simulation-seed.ts';
import { brief } from '../platform/virtual/source-line.ts';
import { SimulationFailure } from '../sim/failure.ts';
import type { StoreFailureReport } from './options.ts';
import type { Plan } from './plans.ts';
import type { TraceEntry } from './roles.ts';
import { Run } from './run.ts';

/** How many entries of the trace are shown before and after each fault, and at its end. */
const shownBefore = 12;
const shownAfter = 25;
const shrunkCallsMax = 3;

const leakAdvice =
  'Instances share their modules, so create all state, such as a limiter, pool or cache, inside start(), and reset your fakes in beforeRun()';

/**
 * Undefined if the run may have failed only because its polling was slowed down.
 * @param first a run without faults that has passed
 */
export async function failureOf(
  failed: Run,
  seed: number,
  first: Run | undefined,
): Promise<Error | undefined> {
  const { settings } = failed.stage;
  const plan = { ...(await shrink(failed)), slowsPolling: false };
  const traced = await new Run(settings, plan, true).play();
  const again = first && (await new Run(settings, first.plan).play());
  if (again?.finding !== undefined) {
    const message = `state outside start() has outlived a run: the first run passed, but fails when it is repeated. ${leakAdvice}`;
    return plainFailure(seed, message, failed.finding!.cause);
  }
  const namesOf = ({ stage }: Run) => stage.calls.map(({ name }) => name).join();
  const repeats = traced.finding?.rule === failed.finding!.rule;
  if (!repeats && failed.stage.hasSlowed) return undefined;
  const { finding, stage, busyQueues } = repeats ? traced : failed;
  const { rule, message, cause } = finding!;
  const trace = stage.trace ?? [];
  const faults = trace.flatMap(({ fault, who, text }) =>
    fault ? [{ kind: fault, text: `${who}: ${text}` }] : [],
  );
  const { recurring } = stage.settling;
  const sections = [
    `seed ${seed} failed: ${message}`,
    again !== undefined &&
      namesOf(again) !== namesOf(first!) &&
      `State outside start() made the first run differ when it was repeated, and may be the cause. ${leakAdvice}.`,
    !repeats &&
      'The same run passed when it was repeated. Does beforeRun() reset all state outside the store?',
    repeats && faults.length === 0 && 'It fails without any fault.',
    rule === 'check' &&
      faults.length === 0 &&
      settings.beforeRun === undefined &&
      'Without beforeRun(), your fakes keep their state from earlier runs.',
    faults.length > 0 &&
      ['The fewest faults that cause it:', ...faults.map(({ text }) => text)].join('\n  '),
    trace.length > 0 && ['What happened:', ...excerpt(trace)].join('\n'),
    rule === 'check' &&
      recurring.size > 0 &&
      `check() did not wait for these calls, which kept recurring: ${[...recurring].join(', ')}. If they do end, raise settleMs.`,
    rule === 'check' &&
      busyQueues.length > 0 &&
      `check() did not wait for the items in these queues: ${busyQueues.join(', ')}. If they are due later, raise settleMs.`,
    `To repeat it, pass seed: ${seed}, or run: ${replay(seed)}`,
  ];
  const text = sections.filter(Boolean).join('\n\n');
  const failure = new SimulationFailure<StoreFailureReport>({ seed, rule, message, faults, text });
  return cause === undefined ? failure : Object.assign(failure, { cause });
}

/** A check of the confirmed calls has checked nothing if there are none. */
export function nothingConfirmed(seed: number, cause: unknown): Error {
  const message = `no workload call was confirmed in any run. The first ended with ${brief(cause)}`;
  return plainFailure(seed, message, cause);
}

function plainFailure(seed: number, message: string, cause: unknown): Error {
  const text = `seed ${seed} failed: ${message}`;
  const report: StoreFailureReport = { seed, rule: 'error', message, faults: [], text };
  return Object.assign(new SimulationFailure(report), { cause });
}

/** Drops each fault that the failure does not need, and then workload calls. */
async function shrink(failed: Run): Promise<Plan> {
  const { settings, injected } = failed.stage;
  const { rule } = failed.finding!;
  let plan: Plan = { ...failed.plan, faults: injected };
  // Each further run would do that I/O again.
  if (rule === 'real-io') return plan;
  const play = (changes: Partial<Plan>) => new Run(settings, { ...plan, ...changes }).play();
  const keepIfItFails = (run: Run): void => {
    if (run.finding?.rule === rule) plan = { ...run.plan, faults: run.stage.injected };
  };
  for (const fault of injected)
    keepIfItFails(await play({ faults: plan.faults.filter((each) => each !== fault) }));
  // A check may count on the number of calls that the user has chosen.
  if (settings.calls !== undefined) return plan;
  // Each such run is long.
  if (rule === 'never-settles') return plan;
  for (let calls = 1; calls <= shrunkCallsMax && calls < plan.calls; calls++) {
    const lacksCalls = plan.faults.length > 0 && (await play({ calls, faults: [] })).finding;
    if (!lacksCalls) keepIfItFails(await play({ calls }));
  }
  return plan;
}

function excerpt(trace: readonly TraceEntry[]): string[] {
  const anchors = [...trace.keys()].filter((at) => trace[at]!.fault !== undefined);
  if (anchors.length === 0) anchors.push(0);
  anchors.push(trace.length);
  const isShown = (at: number) =>
    anchors.some((anchor) => at >= anchor - shownBefore && at <= anchor + shownAfter);
  return trace.flatMap(({ atMs, who, text, fault }, at) => {
    if (!isShown(at)) return isShown(at - 1) ? ['  …'] : [];
    return `${fault ? '>' : ' '} ${(atMs / 1000).toFixed(3).padStart(8)} s  ${who}  ${text}`;
  });
}
