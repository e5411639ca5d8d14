/**
 * Decides about the events of send-or-start in waits that an ending execution has not reached. The journal
 * does not show whether a later step got such an event, so passing it on could handle it twice, and
 * counting it as read could lose it. The run fails instead, which keeps the event in its wait.
 */
import { QuorateError } from '../../base/errors.ts';
import {
  groupPath,
  groupsOf,
  holdsEvent,
  labelOf,
  type Step,
} from '../../primitives/queue/step-record.ts';
import { escaped } from '../key-layout.ts';
import { hasCopy } from '../keys/event-copies.ts';
import type { StepRunner } from './step-runner.ts';

const holdsKeptEvent = (step: Step): boolean => holdsEvent(step) && step.kept !== undefined;
const isWithin = (path: string, outer: string): boolean => `${path}/`.startsWith(`${outer}/`);
/** A step that has no `order` was cut off, and so came last. */
const lastOrder = (steps: readonly Step[]): number =>
  steps.reduce((max, { order = Number.POSITIVE_INFINITY }) => Math.max(max, order), 0);

/**
 * Unchanged code also leaves waits unreached, if a branch is stopped while it is late, as behind a lock.
 * @returns those of them that no step of their branch has followed, so that their events are unread
 * @throws QuorateError `workflow-mismatch` if the code has skipped a wait
 */
export function checkUnreachedWaits(runner: StepRunner): Step[] {
  const { history, records } = runner;
  return history.unreachedByBranch().flatMap(([path, unreached]) => {
    const waits = unreached.filter(holdsKeptEvent);
    if (waits.length === 0) return [];
    const stopped = stoppedBranchAround(runner, path);
    if (stopped === undefined) throw skipped(runner, waits[0]!);
    const inside = [...records.all()].filter(({ branch = '' }) => isWithin(branch, stopped));
    const steps = stepsInLine(inside, path);
    const reachedUpTo = lastOrder(steps.filter((step) => history.hasReached(step)));
    const overtaken = waits.find(({ order }) => order! < reachedUpTo);
    if (overtaken !== undefined) throw skipped(runner, overtaken);
    return unfollowedEvents(waits, steps);
  });
}

/** Of the waits that a late branch has not replayed, those with an event of send-or-start that none of `records` has followed. */
export function unfollowedEvents(waits: readonly Step[], records: readonly Step[]): Step[] {
  const actedUpTo = new Map<string, number>();
  const withEvents = waits.filter((wait) => holdsKeptEvent(wait) || hasCopy(wait));
  return withEvents.filter(({ branch = '', order }) => {
    if (!actedUpTo.has(branch)) actedUpTo.set(branch, lastOrder(stepsInLine(records, branch)));
    return order! > actedUpTo.get(branch)!;
  });
}

/** The steps of a branch, and of those around and inside it. */
function stepsInLine(records: readonly Step[], path: string): Step[] {
  return records.filter(
    ({ kind, branch = '' }) =>
      kind === 'step' && (isWithin(branch, path) || isWithin(path, branch)),
  );
}

/** The outermost branch around `path` that has lost its race, or whose race or map ends with the run. */
function stoppedBranchAround(runner: StepRunner, path: string): string | undefined {
  const { history, records, open } = runner;
  const openGroups = open.all().flatMap(({ ref }) => (ref.kind === 'race' ? groupPath(ref) : []));
  const races = [...records.all()].filter(({ kind }) => kind === 'race');
  for (const { path: group } of groupsOf({ branch: path })) {
    const branch = `${group}/${path.slice(group.length + 1).split('/')[0]}`;
    const race = races.find((each) => groupPath(each) === group && history.hasReached(each));
    const hasLost = race?.winner !== undefined && branch !== `${group}/${escaped(race.winner)}`;
    if (hasLost || openGroups.includes(group)) return branch;
  }
  return undefined;
}

function skipped({ link: { host } }: StepRunner, wait: Step): QuorateError {
  return new QuorateError(
    'workflow-mismatch',
    `run "${host.id}" of "${host.context.name}" cannot end, because its code has skipped the recorded wait "${labelOf(wait)}", which holds an event of send-or-start: deploy the code that made the wait and call retry(id), or take the event from get(id).steps`,
  );
}
