/**
 * Tells whether a handler that has returned was cut short by a shutdown, or by its worker's stop:
 *
 *     while (!signal.aborted) await sendNext();             // saw the stop, so it runs again
 *     if (signal.aborted) return writes.push(queue, rest);  // pushed a follow-up, so it is done
 *     await sendAll();                                      // never looked, so it is done
 *
 * A follow-up is a push after the handler last saw the stop. An earlier one is part of its ordinary work.
 * The async context alone does not show who pushes, because a pool runs others' callbacks in it.
 */
import { type HandlerContext, handlerContext } from './handler-context.ts';
import type { Work } from './work.ts';

/** The jobs, `once()` calls and steps that have seen a stop, and have pushed nothing since. */
const sawStop = new WeakSet<object>();
/** The jobs in which a listener has seen it. That may belong to any of their steps or `once()` calls. */
const sawStopAnywhere = new WeakSet<Work>();
/** The contexts that have seen it, and have not yielded since. */
const justSaw = new WeakSet<HandlerContext>();

const partsOf = ({ work, call }: HandlerContext): object[] =>
  [work, work?.job, call?.step].filter((part) => part !== undefined);

/** @param owner the handler to which the signal was given */
export function noteStopSeen(owner: HandlerContext): void {
  const job = owner.work?.job;
  if (job === undefined) return;
  const reader = handlerContext.current;
  const isReaderKnown = reader.work?.job === job;
  for (const part of [...partsOf(owner), ...(isReaderKnown ? partsOf(reader) : [])])
    sawStop.add(part);
  if (isReaderKnown && !justSaw.has(reader)) {
    justSaw.add(reader);
    void Promise.resolve().then(() => justSaw.delete(reader));
  }
  if (!isReaderKnown && owner.work === job && owner.call?.step === undefined)
    sawStopAnywhere.add(job);
}

/** @param owner the handler whose `writes` take the push; undefined for a direct one */
export function notePush(queue: string, owner?: HandlerContext): void {
  const caller = handlerContext.current;
  const job = (owner ?? caller).work?.job;
  if (job === undefined || !sawStop.has(job)) return;
  if (owner === undefined && job.init.item?.queue !== queue && !justSaw.has(caller)) return;
  for (const pusher of [owner, caller])
    if (pusher?.work?.job === job) for (const part of partsOf(pusher)) sawStop.delete(part);
  sawStopAnywhere.delete(job);
}

/** @param part the job itself, or one of its steps or `once()` calls */
export function wasCutShort(part: object, job: Work): boolean {
  return sawStop.has(part) || (sawStopAnywhere.has(job) && !job.hasSettled);
}
