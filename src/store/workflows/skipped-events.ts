/**
 * Decides about the events of send-or-start in waits that an ending execution has not reached, because its
 * code has changed, has returned early, or is late behind a lock. The steps that followed a wait tell:
 * - One that succeeded before the same call waited again belongs to the code that read the event.
 * - Any other step of an earlier execution may or may not have handled the event, which is set aside for a person.
 * - If none followed, the event is unread.
 */
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { holdsEvent, labelOf, type Step } from '../../primitives/workflow/step-record.ts';
import { hasCode, isRejection } from '../backends/calls/failures.ts';
import { CallOrder } from './call-order.ts';
import { encodeCopy, hasCopy, prefixOf } from './event-copies.ts';
import type { StepRunner } from './step-runner.ts';

export const holdsKeptEvent = (step: Step): boolean => holdsEvent(step) && step.kept !== undefined;
const isFromSendOrStart = (step: Step): boolean => holdsKeptEvent(step) || hasCopy(step);
const stepsIn = (records: readonly Step[]): Step[] => records.filter(({ kind }) => kind === 'step');
const hasSucceeded = ({ order, failure }: Step): boolean =>
  order !== undefined && failure === undefined;

/** The unreached waits that hold such an event. */
export type UnreachedWaits = Record<'read' | 'doubtful' | 'unread', Step[]>;

export function sortUnreachedWaits({ history, records }: StepRunner): UnreachedWaits {
  const sorted: UnreachedWaits = { read: [], doubtful: [], unread: [] };
  const unreached = history.unreached();
  const waits = unreached.filter(isFromSendOrStart);
  if (waits.length === 0) return sorted;
  const order = new CallOrder(records.all());
  const handled = handledWaits(unreached, order);
  const isFollowed = order.followedBy(stepsIn(unreached));
  const isOvertaken = order.followedBy(stepsIn(history.replayed));
  const fateOf = (wait: Step): keyof UnreachedWaits => {
    if (handled.has(wait)) return 'read';
    const isSkipped = isOvertaken(wait) && !history.isBehindLock(wait);
    return isFollowed(wait) || isSkipped ? 'doubtful' : 'unread';
  };
  for (const wait of waits) sorted[fateOf(wait)].push(wait);
  return sorted;
}

/** Steps after a loop's last wait prove nothing, because other code may have skipped the wait and run them. */
function handledWaits(unreached: readonly Step[], order: CallOrder): Set<Step> {
  const loops = new Map<string, Step[]>();
  for (const wait of unreached.filter(({ kind }) => kind === 'wait')) {
    const place = placeOf(wait);
    if (!loops.has(place)) loops.set(place, []);
    loops.get(place)!.push(wait);
  }
  const succeeded = stepsIn(unreached).filter(hasSucceeded);
  const handledIn = (waits: readonly Step[]): Step[] => {
    const lastMs = waits.reduce((last, { startedMs }) => Math.max(last, startedMs), 0);
    const isFollowed = order.followedBy(succeeded.filter(({ endedMs }) => endedMs! <= lastMs));
    return waits.filter((wait) => holdsEvent(wait) && isFollowed(wait));
  };
  return new Set([...loops.values()].filter(({ length }) => length > 1).flatMap(handledIn));
}

/** A call's name and branch without their occurrences, which is the same in each round of a loop. */
function placeOf({ name, branch = '' }: Step): string {
  return [...branch.split('/').filter((_, at) => at % 3 !== 1), name].join('/');
}

/**
 * Stores a copy of a doubtful wait's event, which does not expire.
 * @throws QuorateError `workflow-mismatch` if the store rejects it, because a failed run keeps the event too
 */
export async function setAside({ link: { host } }: StepRunner, wait: Step): Promise<void> {
  const { core, queue, name } = host.context;
  const id = host.details.formerId ?? host.claim.id;
  const event = { queue, id, name: wait.name, idempotencyKey: wait.eventKey, value: wait.result! };
  // The key is logged, so it has no hash, from which a short secret could be guessed.
  const key = prefixOf(queue) + wait.kept!.origin;
  const copy = encodeCopy({ event, start: host.payload, position: 0 });
  const skipped = `run "${host.id}" of "${name}" has skipped the recorded wait "${labelOf(wait)}", which holds an event of send-or-start`;
  try {
    await core.executor.run(write, { changes: { puts: [key] } }, {}, [copy]);
  } catch (cause) {
    if (!isRejection(cause) && !hasCode(cause, 'no-space')) throw cause;
    const text = `${skipped}, and could not store a copy of it: deploy the code that made the wait and call retry(id), or take the event from get(id).steps`;
    throw new QuorateError('workflow-mismatch', text, { cause });
  }
  core.logger.warn(
    host.logFields,
    `${skipped}: unless a later step has handled it, send it again from its copy at ${toText(key)}, and then delete that`,
  );
}

/** Of the waits that a late branch has not replayed, those with an event of send-or-start that none of `records` has followed. */
export function unfollowedEvents(waits: readonly Step[], records: readonly Step[]): Step[] {
  const isFollowed = new CallOrder(records).followedBy(stepsIn(records));
  return waits.filter((wait) => isFromSendOrStart(wait) && !isFollowed(wait));
}
