/** What a run with steps tells the store when its attempt ends. */

import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { failedBranchesSizeMax, markReruns } from '../../primitives/workflow/branch-rules.ts';
import type { Deadline } from '../../primitives/workflow/deadlines.ts';
import { eventsMax } from '../../primitives/workflow/journal.ts';
import { completeRun, continueRun } from '../../primitives/workflow/run-endings.ts';
import {
  holdsEvent,
  keyOf,
  refOf,
  type Step,
  type StepRef,
} from '../../primitives/workflow/step-record.ts';
import { suspendItem } from '../../primitives/workflow/steps.ts';
import type { Completion } from '../items/completion.ts';
import { originOf } from '../items/held-item.ts';
import { backUpPush, hasPushes, needsBackup } from '../items/push-backups.ts';
import type { OutputWriter } from '../output/output-writer.ts';
import type { Reply } from '../runtime/calls.ts';
import { jsonBytes } from '../values/formats.ts';
import { derivedId } from '../writes/derived-ids.ts';
import type { EncodedWrites } from '../writes/write-buffer.ts';
import { deletingCopies, hasCopy } from './event-copies.ts';
import {
  holdsKeptEvent,
  setAside,
  sortUnreachedWaits,
  type UnreachedWaits,
} from './skipped-events.ts';
import type { StepHost, Suspension } from './step-host.ts';
import type { StepRunner } from './step-runner.ts';

type Consumed = Pick<Parameters<typeof completeRun.run>[1], 'seen' | 'unread'>;

/** Completes the item, and reports the events that it has not consumed. Returns false if the claim has ended. */
export async function complete(
  host: StepHost,
  runner: StepRunner | undefined,
  given: Completion,
  blobs: readonly Uint8Array[] | undefined,
): Promise<boolean> {
  const { core, name } = host.context;
  if (hasPushes(given.changes) && needsBackup(host)) await backUpPush(host);
  const value = await end(runner, (consumed) =>
    core.executor.run(completeRun, { ...given, ...consumed }, {}, blobs),
  );
  if (typeof value === 'boolean') return value;
  core.unconsumedEvents.set(name, (core.unconsumedEvents.get(name) ?? 0) + value.count);
  const advice = value.areKept
    ? "those from send-or-start wait in the item for its id's next run, and get() lists them"
    : 'wait for them, or keep them with run.continueAsNew()';
  core.logger.warn(
    { queue: name, id: host.id, events: value.names, count: value.count },
    `run "${host.id}" of "${name}" completed with ${value.count} unconsumed event(s), named "${value.names.join('", "')}": ${advice}`,
  );
  return true;
}

/** Suspends the item once the store has its output. @param fail gets the error that refused the handler's chunks */
export function suspend(
  { context: { core, queue }, claim, logFields }: StepHost,
  writer: OutputWriter,
  suspension: Suspension,
  fail: (error: unknown) => Promise<unknown>,
): Promise<unknown> {
  const send = (claim: ClaimRef) =>
    core.client.persist({ action: 'suspend a queue item', fields: logFields }, () =>
      core.executor.run(suspendItem, { queue, claim, ...suspension }),
    );
  return writer.needsFlush ? writer.finish().then(send, fail) : send(claim);
}

export async function continueAsNew(
  runner: StepRunner,
  body: Uint8Array,
  writes: EncodedWrites | undefined,
): Promise<boolean> {
  const { context, claim } = runner.link.host;
  if (needsBackup(runner.link.host)) await backUpPush(runner.link.host);
  const incarnation = derivedId(originOf(runner.link.host, 'continue'));
  const args = { queue: context.queue, claim, incarnation, changes: writes?.changes };
  const blobs = [...(writes?.blobs ?? []), body];
  return end(runner, (consumed) =>
    context.core.executor.run(continueRun, { ...args, ...consumed }, {}, blobs),
  );
}

/** Tells the command that ends a run which events it has consumed. @throws QuorateError `workflow-mismatch` */
async function end<Result>(
  runner: StepRunner | undefined,
  send: (consumed: Consumed) => Promise<Reply<Result>>,
): Promise<Result> {
  if (runner === undefined) return (await send({ seen: 0 })).value;
  const { records, history, link } = runner;
  const unreached = sortUnreachedWaits(runner);
  const { seen, unread } = consumedBy(runner, unreached);
  for (const wait of unreached.doubtful.filter(holdsKeptEvent)) await setAside(runner, wait);
  // The limit keeps the command small, but no event of send-or-start may be dropped.
  const isKept = (ref: StepRef): boolean => records.get(ref)?.kept !== undefined;
  const plain = unread.filter((ref) => !isKept(ref));
  const listed = [...unread.filter(isKept), ...plain.slice(-eventsMax)];
  const consumed = { seen, unread: listed.length > 0 ? listed : undefined };
  if (![...records.all()].some(hasCopy)) return (await send(consumed)).value;
  const unreadKeys = new Set(unread.map(keyOf));
  const readEarlier = new Set(unreached.read.map(keyOf));
  const isRead = (wait: Step): boolean =>
    history.hasReached(wait)
      ? wait.order! <= seen && !unreadKeys.has(keyOf(wait))
      : readEarlier.has(keyOf(wait));
  const { context, claim, details } = link.host;
  const run = { queue: context.queue, id: claim.id, formerId: details.formerId };
  return deletingCopies(context.core, run, isRead, async () => (await send(consumed)).value);
}

function consumedBy(
  runner: StepRunner,
  unreached: UnreachedWaits,
): { seen: number; unread: StepRef[] } {
  const { open, state, records, rules, root } = runner;
  const inRaces = open
    .all()
    .flatMap((call) => call.unread?.(state.leaving) ?? [])
    .flatMap((key) => {
      const step = records.get(key);
      return step !== undefined && holdsEvent(step) ? refOf(step) : [];
    });
  const read = [...unreached.read, ...unreached.doubtful].filter(holdsKeptEvent);
  const unread = unreached.unread.filter(holdsKeptEvent);
  const reached = root.last?.order ?? 0;
  // An earlier execution may have read further than this one, which has missed the other events up to there.
  const seen = read.reduce((max, { order }) => Math.max(max, order!), reached);
  const isMissed = (step: Step): boolean =>
    holdsEvent(step) && step.kept === undefined && step.order! > reached;
  const missed = seen > reached ? [...records.all()].filter(isMissed) : [];
  return { seen, unread: [...[...missed, ...unread].map(refOf), ...rules.unread(), ...inRaces] };
}

/** Whether the error is a step's recorded failure. The step has no attempt left, so a rerun would replay it. */
export function isRecordedFailure(runner: StepRunner | undefined, error: unknown): boolean {
  return runner?.link.host.context.workflow !== undefined && runner.throwerOf(error) !== undefined;
}

/**
 * Lets the item's next attempt repeat the races that its own code has made throw, and a plain queue's failed
 * steps. A replay would only rethrow.
 */
export async function prepareNextAttempt(runner: StepRunner, error: unknown): Promise<undefined> {
  const uncaught = new Set(runner.root.uncaught(error));
  const races = [...runner.records.all()].flatMap(({ kind, failure, order = 0 }) =>
    kind === 'race' && failure !== undefined && uncaught.has(order) ? order : [],
  );
  return reopen(runner, [
    ...races,
    ...runner.caughtSteps.reruns(runner.throwerOf(error), runner.history),
  ]);
}

/** A plain queue's handler may postpone because a step has failed. A replay of that failure would do so forever. */
export function preparePostponement(runner: StepRunner): Promise<undefined> {
  return reopen(runner, runner.caughtSteps.reruns(undefined, runner.history));
}

async function reopen({ link, commands }: StepRunner, orders: number[]): Promise<undefined> {
  if (orders.length === 0) return;
  const { context, claim, id } = link.host;
  const { core, queue, name } = context;
  const args = { queue, claim, orders, deadlines: [], rewinds: true };
  await commands
    .request('reopen a failed call', () => core.executor.run(markReruns, args))
    .catch((err: unknown) =>
      core.logger.warn({ queue: name, id, err }, 'could not reopen a failed call'),
    );
}

/**
 * Before a workflow fails for good, ends the steps and children that a retry would not wait for either,
 * and stores what a retry runs again. Returns the deadlines outside branches, which go with the failure.
 */
export async function prepareFailure(
  runner: StepRunner,
  error: unknown,
): Promise<Deadline[] | undefined> {
  const { link, rules, open, calls, commands, root } = runner;
  const { context, claim, id } = link.host;
  const { core, queue, name, workflow } = context;
  const thrower = runner.throwerOf(error);
  if (workflow === undefined)
    return reopen(runner, runner.caughtSteps.reruns(thrower, runner.history));
  const all = rules.deadlines(thrower);
  const plain = all.filter(({ step }) => step.branch === undefined);
  const deadlines = all.filter(({ step }) => step.branch !== undefined);
  const ofOpenMaps = open.all().flatMap(({ reruns = [] }) => reruns);
  const orders = [...root.uncaught(error), ...ofOpenMaps, ...runner.fatalOrders];
  const failed = failedBranches(runner);
  const branches = failed.length > 0 ? failed : undefined;
  const changes: Promise<unknown>[] = open.all().flatMap((call) => {
    const cause = rules.causeToStop(call, error, thrower);
    return cause === undefined ? [] : calls.stop(call, cause);
  });
  if (branches || orders.length + deadlines.length > 0) {
    const mark = () => core.executor.run(markReruns, { queue, claim, orders, deadlines, branches });
    changes.push(commands.request('record what a retry runs again', mark));
  }
  changes.push(runner.mapLists.flush());
  await Promise.all(changes).catch((err: unknown) =>
    core.logger.warn({ queue: name, id, err }, 'could not stop a step'),
  );
  return plain.length === 0 ? undefined : plain;
}

/** The branches of maps that threw, made an invalid call or hang, as far as they fit into one command. */
function failedBranches({ unfinishedBranches }: StepRunner): string[] {
  let size = 0;
  return [...unfinishedBranches].flatMap(([{ path, open, lostAt }, hasThrown]) => {
    if (lostAt !== undefined || (!hasThrown && open.size > 0)) return [];
    size += jsonBytes(path).length;
    return size <= failedBranchesSizeMax ? path! : [];
  });
}
