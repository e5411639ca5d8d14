/**
 * Console calls that inspect and manage queues. Responses are bounded because the browser polls them.
 */

import {
  applyToAll,
  applyToItem,
  branchText,
  itemActions,
  keyQuestionOf,
  payloadOf,
  sendToItem,
} from '../operator/queues.ts';
import {
  type Described,
  getItem,
  listItems,
  listQueues,
  queueStats,
} from '../primitives/queue/inspect.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import { isFinished } from '../primitives/queue/queue-state.ts';
import { keyChoices } from '../primitives/workflow/step-keys.ts';
import { isBypass, labelOf, type Step } from '../primitives/workflow/step-record.ts';
import { hasCode } from '../store/backends/calls/failures.ts';
import { nameOfWire, wireName } from '../store/backends/key-layout.ts';
import { bytes } from '../store/keys/formats.ts';
import { attemptsOf, labelsOf, parentsOf, refOf } from '../store/queues/item-links.ts';
import { Queue } from '../store/queues/queue.ts';
import type { Reply } from '../store/runtime/calls.ts';
import type { Core } from '../store/runtime/core.ts';
import { ScheduleTable, scheduledQueues } from '../store/stored-schedules/table.ts';
import { failureMessage } from '../store/workflows/recorded-failure.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import type { Fields } from './fields.ts';
import { shownBytesMax } from './protocol.ts';
import type {
  CrashDetails,
  ItemDetails,
  ItemSummary,
  Paged,
  QueueSummary,
} from './queue-protocol.ts';
import { scheduleCalls } from './schedule-calls.ts';

const pageQueues = 50;
const pageItems = 20;
const previewLength = 200;
const stepResultLength = 1_000;
const shownStepsMax = 1_000;
const shownNamesMax = 20;

export const queueCalls: DataCalls = {
  queues: withStore('read', async (fields, core): Promise<Paged<QueueSummary>> => {
    const names: string[] = [];
    const start = fields.has('cursor') ? wireName(fields.text('cursor')) : undefined;
    while (names.length <= pageQueues) {
      const { value } = await core.executor.run(listQueues, { after: names.at(-1) ?? start });
      if (value.length === 0) break;
      names.push(...value);
    }
    // A queue whose schedules have pushed nothing yet is not among those.
    for (const name of (await scheduledQueues(core).catch(noneIfDenied)).map(wireName))
      if (name > (start ?? '') && !names.includes(name)) names.push(name);
    names.sort();
    const items = await Promise.all(
      names.slice(0, pageQueues).map((name) => queueSummary(core, name)),
    );
    return { items, next: names.length > pageQueues ? items.at(-1)!.name : undefined };
  }),

  queue: withStore('read', async (fields, core): Promise<QueueSummary> => {
    const name = fields.text('queue');
    const summary = await queueSummary(core, wireName(name));
    const first = await new ScheduleTable(core, name)
      .page({ prefix: '', after: undefined, limit: 1 }, {})
      .catch(noneIfDenied);
    return first.length > 0 ? { ...summary, hasSchedules: true } : summary;
  }),

  ...scheduleCalls,

  'queue-items': withStore('read', async (fields, core): Promise<Paged<ItemSummary>> => {
    const reply = await core.executor.run(listItems, {
      queue: wireName(fields.text('queue')),
      state: fields.oneOf('state', itemStates),
      cursor: fields.has('cursor') ? fields.text('cursor') : undefined,
      reverse: fields.flag('reverse'),
      limit: pageItems,
    });
    const items = reply.value.items.map((item): ItemSummary => {
      const { id, state, attempts, payload, error, pushedMs } = detailsOf(
        core,
        { ...item, steps: [] },
        reply,
        previewLength,
      );
      return { id, state, attempts, payload, error, pushedMs, ...labelsOf(item) };
    });
    return { items, next: reply.value.cursor };
  }),

  'queue-item': withStore('read', async (fields, core): Promise<ItemDetails | null> => {
    const args = { queue: wireName(fields.text('queue')), id: wireName(fields.text('id')) };
    const reply = await core.executor.run(getItem, args);
    return reply.value && detailsOf(core, reply.value, reply, shownBytesMax);
  }),

  'change-item': withStore('write', async (fields, core) => {
    const retry = {
      ...(fields.has('from') && { from: fields.text('from') }),
      ...(fields.has('keys') && { keys: fields.oneOf('keys', keyChoices) }),
    };
    try {
      await applyToItem(
        queueOf(fields, core),
        fields.oneOf('action', itemActions),
        fields.text('id'),
        retry,
      );
      return { changed: 1 };
    } catch (error) {
      // The page shows the steps, and asks. Other callers get the error.
      const question = fields.flag('asksForKeys') ? keyQuestionOf(error) : undefined;
      if (question === undefined) throw error;
      return { changed: 0, question };
    }
  }),

  'send-event': withStore('write', (fields, core) =>
    sendToItem(queueOf(fields, core), fields.text('id'), {
      name: fields.text('name'),
      json: fields.text('value'),
    }),
  ),

  'change-items': withStore('write', async (fields, core) => {
    const action = fields.oneOf('action', itemActions);
    const state = fields.oneOf('state', itemStates);
    return applyToAll(queueOf(fields, core), action, state);
  }),

  'change-queue': withStore('write', async (fields, core) => {
    await queueOf(fields, core)[fields.oneOf('action', ['pause', 'resume'])]();
    return {};
  }),
};

/** A user may see queues without their schedules. */
function noneIfDenied(error: unknown): never[] {
  if (hasCode(error, 'access-denied')) return [];
  throw error;
}

function queueOf(fields: Fields, core: Core): Queue<Uint8Array> {
  return new Queue(core, fields.text('queue'), bytes, {});
}

async function queueSummary({ executor }: Core, queue: string): Promise<QueueSummary> {
  const { value } = await executor.run(queueStats, queue);
  return { ...value, name: nameOfWire(queue), native: executor.cluster.isNative };
}

function detailsOf(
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
    ...labelsOf(item),
    state: item.state,
    attempts: item.attempts,
    payload: truncate(payload?.text, lengthMax),
    encoding: payload?.encoding,
    truncated: (payload?.text.length ?? 0) > lengthMax,
    priority: item.priority ?? 0,
    group: item.group && nameOfWire(item.group),
    by: item.by,
    error: truncate(item.error, lengthMax),
    stack: item.stack,
    progress: item.progress,
    result: truncate(item.result, lengthMax),
    failedStep: item.failedStep,
    parents: parentsOf(item).slice(0, shownNamesMax),
    retryRunsNoStep: item.retryRunsNoStep === true,
    events: [...new Set(item.events?.map(({ name }) => name))].slice(0, shownNamesMax),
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
    finishedMs: isFinished(item.state) ? wallMs(item.sinceMs) : undefined,
    dueMs: item.state === 'running' || item.isSetAside ? undefined : wallMs(item.timerMs),
    nowMs,
  };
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
