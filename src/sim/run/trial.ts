/**
 * Runs a plan. On failure it shrinks the plan and reports the seed, schedule, timeline, HTML page
 * and the command that reproduces it.
 */
import type { Recording } from '../../recording/recording.ts';
import { Recorder } from '../record/recorder.ts';
import { firstBreaking, lastCommands, type MachineDescriber } from '../report/last-commands.ts';
import { page } from '../report/page.ts';
import { playablePage } from '../report/playable.ts';
import { timeline } from '../report/timeline.ts';
import type { Plan } from './plan.ts';
import { type RunResult, run, type Subject } from './run.ts';
import { shrink } from './shrink.ts';

/** The report of a failed run. */
export interface FailureReport {
  readonly seed: number;
  /** The violated invariant. A replay must violate the same one. */
  readonly rule: string;
  readonly message: string;
  /** The shortest plan found that reproduces the failure. */
  readonly plan: Plan;
  /** The report as plain text. */
  readonly text: string;
  /** The report as a self-contained HTML page. */
  readonly html: string;
}

/** How failures are shrunk and reported. */
export interface TrialOptions {
  /** The maximum number of extra runs used to shrink a failure. */
  readonly shrinkRunsMax: number;
  /** Whether to stop shrinking because time is up. Default: never. */
  readonly enough?: (() => boolean) | undefined;
  /** The command that repeats a seed. */
  readonly replay: (seed: number) => string;
  readonly onEvent?: ((line: string) => void) | undefined;
  /** Loads the HTML player. Without it, a failure's page is static. */
  readonly readPlayer?: (() => Promise<string | undefined>) | undefined;
}

/** How many of a failed run's last events are recorded for its HTML report. */
const recordedEventsMax = 20_000;

/** The result of running a plan. */
export interface Trial {
  readonly result: RunResult;
  readonly failure: FailureReport | undefined;
}

/** Runs a plan. `subject` creates a fresh subject for each run. */
export async function attempt<Service>(
  plan: Plan,
  subject: () => Subject<Service>,
  options: TrialOptions,
): Promise<Trial> {
  const result = await run(plan, subject(), options.onEvent);
  const { finding } = result;
  if (finding === undefined) return { result, failure: undefined };
  const atMs = result.story.find(({ kind }) => kind === 'violation')?.atMs ?? result.virtualMs;
  const rerun = async (smaller: Plan) =>
    options.enough?.() === true ? undefined : (await run(smaller, subject())).finding;
  const shrunk = await shrink({ plan, finding, atMs }, rerun, options.shrinkRunsMax);
  const last = subject();
  const { describer = {} } = last;
  const player = await options.readPlayer?.().catch(() => undefined);
  const { group } = last.application;
  const recorded = { group, describer, eventsMax: recordedEventsMax, untilViolation: true };
  const recorder = player === undefined ? undefined : new Recorder(recorded);
  const shortest = await run(shrunk.plan, last, undefined, recorder);
  // Report the shortest run. It should fail again, being deterministic; if not, use the original.
  const reported = shortest.finding === undefined ? result : shortest;
  const playable = (header: RecordingHeader, breaking: number | undefined): string | undefined => {
    if (recorder === undefined || reported !== shortest) return undefined;
    return playablePage(player!, markBreaking(recorder.recording(header), breaking));
  };
  return {
    result,
    failure: report(reported, plan, { describer, replay: options.replay, playable }),
  };
}

type RecordingHeader = Pick<Recording, 'source' | 'title' | 'repeat'>;

/** Marks the command that broke the user's check, which the run itself detects only at the end. */
function markBreaking(recording: Recording, index: number | undefined): Recording {
  const { events } = recording;
  const at = events.findIndex((event) => event.type === 'applied' && event.index === index);
  if (index === undefined || at < 0) return recording;
  const { atMs } = events[at]!;
  const text = `After command #${index} the check fails`;
  const mark = { type: 'said', kind: 'violation', text, atMs } as const;
  return { ...recording, events: events.toSpliced(at + 1, 0, mark) };
}

function report(
  reported: RunResult,
  original: Plan,
  options: {
    readonly describer: MachineDescriber;
    readonly replay: TrialOptions['replay'];
    /** Builds the HTML page that replays the run. Returns undefined if it cannot. */
    readonly playable: (
      header: RecordingHeader,
      breaking: number | undefined,
    ) => string | undefined;
  },
): FailureReport {
  const { describer, replay, playable } = options;
  const { plan, applied } = reported;
  const { rule, message } = reported.finding!;
  const { seed } = original;
  const command = replay(seed);
  const title = `Seed ${seed} breaks "${rule}"`;
  const kinds = plan.faults.map(({ kind, atMs }) => `${kind} at ${atMs} ms`);
  const size = `${plan.members} members, clients on each: ${plan.clientsPerMember}, ${plan.faultyMs} ms`;
  const cause =
    kinds.length === 0
      ? `It fails without any fault (${size}): network, disks and crashes are not the cause.`
      : `Shortest schedule found (${kinds.length} of ${original.faults.length} faults, ${size}): ${kinds.join(', ')}`;
  const breaking = rule === 'check' ? firstBreaking(applied, describer) : undefined;
  const commands = lastCommands(applied, describer, breaking);
  const text = [
    title,
    message,
    '',
    `Repeat it with: ${command}`,
    cause,
    ...(commands.length === 0 ? [] : ['', 'The last commands:', ...commands.map(indented)]),
    '',
    'What happened:',
    timeline(reported),
  ].join('\n');
  const header = { source: 'simulator', title, repeat: command } as const;
  const playerPage = playable(
    header,
    breaking === undefined ? undefined : applied[breaking]?.context.index,
  );
  return {
    seed,
    rule,
    message,
    plan,
    text,
    html: playerPage ?? page(reported, { title, replay: command, commands }),
  };
}

const indented = (line: string): string => `  ${line}`;
