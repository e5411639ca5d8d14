/**
 * Decides about the events of send-or-start in waits that an ending execution has not reached, because its
 * code has changed, has returned early, or is late behind a lock. The steps that followed a wait tell:
 * - One that succeeded, and that this execution has not reached either, belongs to the code that read the event.
 * - Any other step of an earlier execution may or may not have handled the event, which is set aside for a person.
 * - If none followed, the event is unread.
 */
import { QuorateError } from '../../base/errors.ts';
import { toText } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { holdsEvent, labelOf, type Step } from '../../primitives/queue/step-record.ts';
import { copyKeyOf, encodeCopy, hasCopy } from '../keys/event-copies.ts';
import { hasCode, isRejection } from '../runtime/failures.ts';
import type { StepRunner } from './step-runner.ts';

export const holdsKeptEvent = (step: Step): boolean => holdsEvent(step) && step.kept !== undefined;
const isFromSendOrStart = (step: Step): boolean => holdsKeptEvent(step) || hasCopy(step);
const isWithin = (path: string, outer: string): boolean => `${path}/`.startsWith(`${outer}/`);
const hasSucceeded = ({ order, failure }: Step): boolean =>
  order !== undefined && failure === undefined;

/** The unreached waits that hold such an event. */
export type UnreachedWaits = Record<'read' | 'doubtful' | 'unread', Step[]>;

export function sortUnreachedWaits({ history }: StepRunner): UnreachedWaits {
  const sorted: UnreachedWaits = { read: [], doubtful: [], unread: [] };
  const unreached = history.unreached();
  const isRead = followedBy(unreached.filter(hasSucceeded));
  const [isFollowed, isOvertaken] = [followedBy(unreached), followedBy(history.replayed)];
  for (const wait of unreached.filter(isFromSendOrStart)) {
    const mayBeUsed = isFollowed(wait) || (isOvertaken(wait) && !history.isBehindLock(wait));
    if (isRead(wait)) sorted.read.push(wait);
    else sorted[mayBeUsed ? 'doubtful' : 'unread'].push(wait);
  }
  return sorted;
}

/**
 * Stores a copy of a doubtful wait's event, which does not expire.
 * @throws QuorateError `workflow-mismatch` if the store rejects it, because a failed run keeps the event too
 */
export async function setAside({ link: { host } }: StepRunner, wait: Step): Promise<void> {
  const { core, queue, name } = host.context;
  const id = host.details.formerId ?? host.claim.id;
  const event = { queue, id, name: wait.name, idempotencyKey: wait.eventKey, value: wait.result! };
  const key = `${copyKeyOf(event)}-${wait.kept!.origin}`;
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
  const isFollowed = followedBy(records);
  return waits.filter((wait) => isFromSendOrStart(wait) && !isFollowed(wait));
}

/** Tests whether one of these steps came after a wait: in its branch, or one around or inside that. */
function followedBy(records: readonly Step[]): (wait: Step) => boolean {
  const lastOrders = new Map<string, number>();
  return ({ branch: path = '', order }) => {
    if (!lastOrders.has(path)) lastOrders.set(path, lastOrderInLine(records, path));
    return lastOrders.get(path)! > order!;
  };
}

function lastOrderInLine(records: readonly Step[], path: string): number {
  let last = 0;
  // A step that has no `order` was cut off, and so came last.
  for (const { kind, branch = '', order = Number.POSITIVE_INFINITY } of records) {
    const isInLine =
      branch === '' || path === '' || isWithin(branch, path) || isWithin(path, branch);
    if (kind === 'step' && isInLine) last = Math.max(last, order);
  }
  return last;
}
