/** Describes a queue's item for the console, within bounds, because the browser polls it. */
import { stampOfItem } from '../operator/item-changes.ts';
import { branchText, payloadOf } from '../operator/queues.ts';
import type { Described } from '../primitives/queue/inspect.ts';
import { isFinished } from '../primitives/queue/queue-state.ts';
import { isBypass, keyOf, labelOf, type Step } from '../primitives/workflow/step-record.ts';
import { nameOfWire } from '../store/backends/key-layout.ts';
import { describeRecorded, failureMessage } from '../store/items/recorded-failure.ts';
import { attemptsOf, labelsOf, parentsOf, refOf } from '../store/queues/item-links.ts';
import type { Reply } from '../store/runtime/calls.ts';
import type { Core } from '../store/runtime/core.ts';
import { firstOf } from './paging.ts';
import type { CrashDetails, ItemDetails, ItemSummary } from './queue-protocol.ts';

const previewLength = 200;
const stepResultLength = 1_000;
const shownStepsMax = 1_000;

export function summaryOf(core: Core, item: Described, reply: Reply<unknown>): ItemSummary {
  const retrying = retryingStepOf(item);
  const details = detailsOf(
    core,
    { ...item, steps: retrying ? [retrying] : [] },
    reply,
    previewLength,
  );
  const { id, stamp, state, attempts, payload, error, pushedMs } = details;
  return { id, stamp, state, attempts, payload, error, pushedMs, ...labelsOf(item) };
}

export function detailsOf(
  { clock }: Core,
  item: Described,
  reply: Reply<unknown>,
  lengthMax: number,
): ItemDetails {
  const nowMs = Math.round(clock.wallMs());
  const offsetMs = nowMs - reply.nowMs;
  const wallMs = (clusterMs: number | undefined) =>
    clusterMs === undefined ? undefined : clusterMs + offsetMs;
  const payload = item.blob === undefined ? undefined : payloadOf(reply.blobs[item.blob]!);
  const steps = (item.steps ?? []).filter((step) => !isBypass(step));
  const shown = shownSteps(steps);
  const retrying = retryingStepOf(item);
  const { error, stack } = retrying ? describeRecorded(retrying.failure!) : item;
  // As `from`, a bare name selects the latest step of that name in any branch.
  const latest = new Map(
    steps.flatMap((step) =>
      step.kind === 'patch'
        ? []
        : ([
            [step.name, step],
            [labelOf(step), step],
          ] as const),
    ),
  );
  return {
    id: nameOfWire(item.id),
    stamp: stampOfItem(item),
    ...labelsOf(item),
    state: item.state,
    attempts: retrying?.failures ?? item.attempts,
    payload: truncate(payload?.text, lengthMax),
    encoding: payload?.encoding,
    truncated: [payload?.text, item.result, error].some((text = '') => text.length > lengthMax),
    priority: item.priority ?? 0,
    group: item.group && nameOfWire(item.group),
    by: item.by,
    error: truncate(error, lengthMax),
    stack,
    progress: item.progress,
    result: truncate(item.result, lengthMax),
    failedStep: item.failedStep,
    parents: firstOf(parentsOf(item)),
    retryRunsNoStep: item.retryRunsNoStep === true,
    events: firstOf([...new Set(item.events?.map(({ name }) => name))]),
    runningSteps: runningStepsOf(item),
    omittedSteps: steps.length - shown.length,
    steps: shown.map((step) => ({
      name: step.name,
      kind: step.kind,
      branch: step.branch && branchText(step.branch),
      from: latest.get(labelOf(step)) === step ? labelOf(step) : undefined,
      attempts: attemptsOf(step),
      child: step.child && refOf(step.child),
      winner: step.winner,
      hasLost: step.lostIn !== undefined,
      isRunning:
        step.endedMs === undefined && item.claim !== undefined && step.token === item.claim.token,
      by: step.by,
      startedMs: step.startedMs + offsetMs,
      endedMs: wallMs(step.endedMs),
      wakeMs: wallMs(step.wakeMs ?? step.retryAtMs),
      error: truncate(step.failure && failureMessage(step.failure), stepResultLength),
      result: truncate(step.result, stepResultLength),
    })),
    pushedMs: wallMs(item.pushedMs),
    crashes: crashesOf(item, offsetMs),
    startedMs: wallMs(firstStartOf(item)),
    resumedMs: wallMs(item.startedMs),
    finishedMs: isFinished(item.state) ? wallMs(item.sinceMs) : undefined,
    dueMs: item.state === 'running' || item.isSetAside ? undefined : wallMs(item.timerMs),
    nowMs,
  };
}

/** A step that has failed and will be tried again. The run itself has no error then, and has used no attempt. */
function retryingStepOf({ state, steps = [] }: Described): Step | undefined {
  if (isFinished(state)) return undefined;
  return steps.findLast(({ endedMs, failure }) => endedMs === undefined && failure !== undefined);
}

/** Those whose start is recorded, and those that the worker has reported as slow. */
function runningStepsOf({ claim, steps = [] }: Described): ItemDetails['runningSteps'] {
  if (claim === undefined) return firstOf([]);
  const recorded = new Set(claim.steps && steps.map(keyOf));
  const running = [
    ...steps.filter(({ endedMs, token }) => endedMs === undefined && token === claim.token),
    ...(claim.steps ?? []).filter((step) => !recorded.has(keyOf(step))),
  ];
  return firstOf(
    running.map(({ name, branch }) => ({ name, branch: branch && branchText(branch) })),
  );
}

/** For an item from before release 0.6, only its steps show an earlier start. */
function firstStartOf({ firstStartedMs, startedMs, steps = [] }: Described): number | undefined {
  const knownMs = firstStartedMs ?? startedMs;
  return knownMs && steps.reduce((min, step) => Math.min(min, step.startedMs), knownMs);
}

function crashesOf({ lostAttempts = [], steps = [] }: Described, offsetMs: number): CrashDetails[] {
  const ends = steps.flatMap(({ kind, endedMs }) => (kind === 'step' && endedMs) || []);

  return lostAttempts.map(({ by, startedMs, endedMs }) => {
    const fromMs = ends.reduce((max, ms) => (ms < endedMs ? Math.max(max, ms) : max), startedMs);

    return { by, startedMs: fromMs + offsetMs, endedMs: endedMs + offsetMs };
  });
}

function shownSteps(steps: readonly Step[]): readonly Step[] {
  if (steps.length <= shownStepsMax) return steps;
  const isOpen = ({ endedMs, failure }: Step) => endedMs === undefined || failure !== undefined;
  const shown = new Set(steps.filter(isOpen).slice(0, shownStepsMax / 2));
  for (let at = steps.length - 1; shown.size < shownStepsMax; at--) shown.add(steps[at]!);
  return steps.filter((step) => shown.has(step));
}

function truncate(text: string | undefined, lengthMax: number): string | undefined {
  return text !== undefined && text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}
