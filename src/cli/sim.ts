/**
 * `quorate sim`: runs complete members through faults, seed after seed, on all cores. A failure is
 * reduced to a short schedule and reported with the command that repeats it.
 */
import { QuorateError } from '../base/errors.ts';
import { toJsonLines } from '../sim/checkers/history.ts';
import { registerRunFor } from '../sim/registers/register-run.ts';
import { type Plan, planOf } from '../sim/run/plan.ts';
import { numbersOf, type RunNumbers, Tally } from '../sim/run/tally.ts';
import { attempt, type FailureReport } from '../sim/run/trial.ts';
import { simulationHost } from '../sim.ts';
import { parseFlags } from './flags.ts';

export const simUsage = `quorate sim [flags]         simulate a cluster under crashes, partitions and disk faults

  --seed N               run this seed, and print its timeline
  --seeds N              number of seeds to run, starting at --seed (1)
  --minutes M            run seeds for M minutes, on all cores
  --processes N          number of parallel processes (one per core)
  --replay FILE          replay the fault schedule saved by a failed run
  --history FILE         write the history of client operations as JSON lines
  --page FILE            path of the HTML failure report (quorate-sim-SEED.html)
  --log                  print every simulation event
  --json                 print statistics as JSON; failures go to stderr

  Example: quorate sim --minutes 30
  Example: quorate sim --replay quorate-sim-13.json`;

const kinds = {
  seed: 'number',
  seeds: 'number',
  minutes: 'number',
  processes: 'number',
  replay: 'text',
  history: 'text',
  page: 'text',
  log: 'switch',
  json: 'switch',
  worker: 'text',
} as const;

/** The maximum number of runs for shrinking a failure. */
const shrinkRunsMax = 60;
/** The time limit for shrinking, which is lower when running many seeds. */
const shrinkMsMax = { one: 120_000, many: 20_000 };
/** In a multi-seed run, a seed that takes longer than this, including shrinking, fails. */
const seedMsMax = 240_000;

/** How often progress is printed to a terminal. */
const progressEveryMs = 500;

const { coreCount, runSelf, tellParent, readText, writeText, readPlayer } = simulationHost;

/** The path of a failure's shrunk schedule, next to its HTML report. */
const schedulePath = (seed: number, page = `quorate-sim-${seed}.html`): string =>
  `${page.replace(/\.html$/, '')}.json`;

/** Replay the shrunk schedule, because the seed alone would repeat the full, long run. */
const replayOf =
  (page?: string) =>
  (seed: number): string =>
    `npx quorate sim --replay ${schedulePath(seed, page)}`;

/** Runs the command. Resolves with the exit code, which is 1 if any run failed. */
export async function simCommand(args: readonly string[]): Promise<number> {
  const { flags } = parseFlags(args, kinds);
  if (flags.worker !== undefined) return workerMain(flags.worker);
  if (flags.replay !== undefined) {
    const plan = JSON.parse(await readText(flags.replay)) as Plan;
    return runOne(plan, flags, 0);
  }
  const { seed = 1, seeds, minutes } = flags;
  if (!Number.isSafeInteger(seed) || seed < 0) {
    throw new QuorateError('invalid-config', '--seed must be an integer in 0 … 2^53 − 1');
  }
  if (seeds === undefined && minutes === undefined)
    return runOne(planOf(seed), flags, shrinkRunsMax);
  // Without a seed, a timed run starts from the clock so that it explores new seeds.
  const from = flags.seed ?? (minutes === undefined ? 1 : Math.floor(Date.now() / 1000) * 1000);
  return runMany({
    from,
    seeds,
    minutes,
    processes: flags.processes ?? coreCount(),
    json: flags.json,
  });
}

interface RunOneFlags {
  readonly log: boolean;
  readonly json: boolean;
  readonly history: string | undefined;
  readonly page: string | undefined;
}

/** Runs one plan and prints a full report. */
async function runOne(
  plan: Plan,
  { log, json, history, page }: RunOneFlags,
  runsMax: number,
): Promise<number> {
  const startMs = Date.now();
  let current = registerRunFor(plan);
  const first = current;
  let fresh = true;
  const subject = () => {
    if (!fresh) current = registerRunFor(plan);
    fresh = false;
    return current.subject;
  };
  const onEvent = log ? (line: string) => console.log(line) : undefined;
  const enough = (): boolean => Date.now() - startMs > shrinkMsMax.one;
  const options = { shrinkRunsMax: runsMax, enough, replay: replayOf(page), onEvent, readPlayer };
  const { result, failure } = await attempt(plan, subject, options);
  if (history !== undefined) {
    const observed = first.history.observed(({ type }) => type !== 'read');
    await writeText(history, toJsonLines(observed));
  }
  const tally = new Tally();
  tally.add(numbersOf(result, Date.now() - startMs));
  if (failure !== undefined) {
    tally.failures++;
    await reportFailure(failure, { page, json });
  }
  const { digest } = result;
  if (json) console.log(JSON.stringify({ digest, ...tally.facts() }));
  else console.log(`digest     ${digest}\n${tally.summary()}`);
  return failure === undefined ? 0 : 1;
}

/** Prints a failure in human-readable form, even if the statistics are printed as JSON. */
async function reportFailure(
  failure: FailureReport,
  { page: pagePath, json }: { readonly page?: string | undefined; readonly json: boolean },
): Promise<void> {
  const print = json ? console.error : console.log;
  const path = pagePath ?? `quorate-sim-${failure.seed}.html`;
  await writeText(path, failure.html);
  const schedule = schedulePath(failure.seed, pagePath);
  await writeText(schedule, `${JSON.stringify(failure.plan, null, 1)}\n`);
  print(`${failure.text}\n`);
  print(`HTML report: ${path}\n`);
}

interface RunManyOptions {
  readonly from: number;
  readonly seeds: number | undefined;
  readonly minutes: number | undefined;
  readonly processes: number;
  readonly json: boolean;
}

/** The seeds that one worker process runs. */
interface SeedRange {
  readonly from: number;
  readonly step: number;
  readonly to: number;
  readonly untilMs: number;
}

type WorkerMessage =
  | { readonly type: 'begin'; readonly seed: number }
  | {
      readonly type: 'run';
      readonly numbers: RunNumbers;
      readonly failure: FailureReport | undefined;
    };

/** Distributes seeds across worker processes, and aggregates their results. */
async function runMany({ from, seeds, minutes, processes, json }: RunManyOptions): Promise<number> {
  const tally = new Tally();
  const startMs = Date.now();
  const untilMs = minutes === undefined ? Number.MAX_SAFE_INTEGER : startMs + minutes * 60_000;
  const to = seeds === undefined ? Number.MAX_SAFE_INTEGER : from + seeds;
  const reports: Promise<void>[] = [];
  const isTerminal = !json && process.stdout.isTTY === true;
  const progress = setInterval(() => {
    if (isTerminal) process.stdout.write(`\r${tally.line()}   `);
  }, progressEveryMs);

  /** If a worker dies, a new one continues with its remaining seeds. */
  const runWorker = async (job: SeedRange): Promise<void> => {
    let seed: number | undefined;
    let limit: ReturnType<typeof setTimeout> | undefined;
    let timedOut = false;
    const onMessage = (message: unknown): void => {
      const update = message as WorkerMessage;
      if (update.type === 'begin') {
        ({ seed } = update);
        clearTimeout(limit);
        limit = setTimeout(() => {
          timedOut = true;
          worker.end();
        }, seedMsMax);
        return;
      }
      // Node sends messages of its own, as under `--watch`.
      if (update.type !== 'run') return;
      seed = undefined;
      tally.add(update.numbers);
      if (update.failure === undefined) return;
      tally.failures++;
      reports.push(reportFailure(update.failure, { json }));
    };
    const worker = runSelf(['sim', '--worker', JSON.stringify(job)], onMessage);
    const code = await worker.ended;
    clearTimeout(limit);
    if (code === 0) return;
    // The worker died before starting any seed, so a replacement would fail too.
    if (seed === undefined) throw new Error(`a simulator process exited with ${code}`);
    const reason = timedOut
      ? `did not finish within ${seedMsMax / 1000} s`
      : `crashed its process (${code})`;
    (json ? console.error : console.log)(
      `Seed ${seed} ${reason}: npx quorate sim --seed ${seed}\n`,
    );
    tally.lost();
    await runWorker({ ...job, from: seed + job.step });
  };
  await Promise.all(
    Array.from({ length: processes }, (_, at) =>
      runWorker({ from: from + at, step: processes, to, untilMs }),
    ),
  );
  clearInterval(progress);
  if (isTerminal) process.stdout.write('\r');
  await Promise.all(reports);
  console.log(json ? JSON.stringify(tally.facts()) : tally.summary());
  return tally.failures > 0 ? 1 : 0;
}

/** A worker: runs every `step`-th seed until time is up or the parent is gone. */
async function workerMain(text: string): Promise<number> {
  const { from, step, to, untilMs } = JSON.parse(text) as SeedRange;
  for (let seed = from; seed < to && Date.now() < untilMs; seed += step) {
    if (!(await tellParent({ type: 'begin', seed } satisfies WorkerMessage))) return 1;
    const startMs = Date.now();
    const plan = planOf(seed);
    const enough = (): boolean => Date.now() - startMs > shrinkMsMax.many;
    const options = { shrinkRunsMax, enough, replay: replayOf(), readPlayer };
    const { result, failure } = await attempt(plan, () => registerRunFor(plan).subject, options);
    const numbers = numbersOf(result, Date.now() - startMs);
    await tellParent({ type: 'run', numbers, failure } satisfies WorkerMessage);
  }
  return 0;
}
