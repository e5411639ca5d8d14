/**
 * Tells whether a handler that has returned was cut short by a shutdown, or by its worker's stop:
 *
 *     while (!signal.aborted) await sendNext();             // saw the stop, so it runs again
 *     if (signal.aborted) return writes.push(queue, rest);  // pushed a follow-up, so it is done
 *     await sendAll();                                      // never looked, so it is done
 *
 * A follow-up is a push after the handler last saw the stop. An earlier one is part of its ordinary work.
 * The async context does not show who pushes, because a pool runs others' callbacks in it. So a push
 * without the handler's `writes` counts only if it does not fail, and is tied to the handler:
 *
 * - It began in the synchronous run that read the signal.
 * - It went to the job's own queue, from code that continues that run.
 * - It went to the job's own queue, and its answer alone made the handler return, or a lock that it had read in.
 */
import type { Clock } from '../../ports/clock.ts';
import { type HandlerContext, handlerContext, type LockScope } from './handler-context.ts';
import type { Work } from './work.ts';

/** One look at the signal. The next look replaces it. */
interface Sighting {
  /** Pushes that have begun and not failed. */
  followUps: number;
  /** All code that runs now continues from the answer to a push. */
  isAnswering: boolean;
  /** The `lock()` calls around the reader. */
  readonly locks: HandlerContext['locks'];
}

/** A push without a handler's `writes`, in the context of a job that has seen a stop. */
export interface DirectPush {
  readonly sightings: readonly Sighting[];
  readonly isByReader: boolean;
}

/** By job, `once()` call and step. */
const latest = new WeakMap<object, Sighting>();
/** By job, those of a listener. That may belong to any of its steps or `once()` calls. */
const latestAnywhere = new WeakMap<Work, Sighting>();
/** The context of the synchronous run that has just read a signal. */
let reading: HandlerContext | undefined;
/** The contexts of code that continues such a run. A pool that was already busy has none of them. */
const readers = new WeakSet<HandlerContext>();

const newSighting = (locks?: Sighting['locks']): Sighting => ({
  followUps: 0,
  isAnswering: false,
  locks,
});

const partsOf = ({ work, call }: HandlerContext): object[] =>
  [work, work?.job, call?.step].filter((part) => part !== undefined);

function sightingsOf(job: Work, pushers: readonly HandlerContext[]): Sighting[] {
  const parts = pushers.filter(({ work }) => work?.job === job).flatMap(partsOf);
  const found = [latestAnywhere.get(job), ...parts.map((part) => latest.get(part))];
  return found.filter((sighting) => sighting !== undefined);
}

/** @param owner the handler to which the signal was given */
export function noteStopSeen(owner: HandlerContext): void {
  const job = owner.work?.job;
  if (job === undefined) return;
  const reader = handlerContext.current;
  const isReaderKnown = reader.work?.job === job;
  for (const part of [...partsOf(owner), ...(isReaderKnown ? partsOf(reader) : [])])
    latest.set(part, newSighting(reader.locks));
  if (isReaderKnown && reading !== reader) {
    // Microtasks that are already queued have the old context, and later ones run after this one.
    const own = handlerContext.fork();
    reading = own;
    readers.add(own);
    void Promise.resolve().then(() => {
      if (reading === own) reading = undefined;
    });
  }
  if (!isReaderKnown && owner.work === job && owner.call?.step === undefined)
    latestAnywhere.set(job, newSighting());
}

/** @param owner the handler whose `writes` take the push */
export function noteOwnPush(owner: HandlerContext): void {
  const job = owner.work?.job;
  if (job === undefined || !latest.has(job)) return;
  for (const sighting of sightingsOf(job, [owner, handlerContext.current])) sighting.followUps += 1;
}

/** Undefined if the push that begins now cannot be a follow-up. Pass the result to {@link answerPush}. */
export function beginPush(queue: string): DirectPush | undefined {
  const caller = handlerContext.current;
  const job = caller.work?.job;
  if (job === undefined || !latest.has(job)) return undefined;
  if (caller !== reading && job.init.item?.queue !== queue) return undefined;
  return { sightings: sightingsOf(job, [caller]), isByReader: readers.has(caller) };
}

/** Passes on the answer to a push, and notes whether it was a follow-up. */
export function answerPush<Answer>(
  clock: Clock,
  push: DirectPush | undefined,
  answering: Promise<Answer>,
): Promise<Answer> {
  if (push === undefined) return answering;
  const { sightings } = push;
  if (push.isByReader) {
    // It counts at once, because a handler may return without awaiting it.
    for (const sighting of sightings) sighting.followUps += 1;
    return answering.catch((error: unknown) => {
      for (const sighting of sightings) sighting.followUps -= 1;
      throw error;
    });
  }
  const setAnswering = (isAnswering: boolean): void => {
    for (const sighting of sightings) sighting.isAnswering = isAnswering;
  };
  return answering.then(async (answer) => {
    // Only the answer's continuations run between these two callbacks, and no other reply of its batch.
    await new Promise<void>((resolve) => {
      clock.endOfTurn(() => resolve(setAnswering(true)));
      clock.endOfTurn(() => setAnswering(false));
    });
    return answer;
  });
}

/** Call it as soon as a lock's callback has returned, because the handler can only return after the release. */
export function noteLockReturned(scope: LockScope): void {
  if (scope.job === undefined || !latest.has(scope.job)) return;
  for (const sighting of sightingsOf(scope.job, [handlerContext.current]))
    if (sighting.isAnswering && sighting.locks?.includes(scope)) sighting.followUps += 1;
}

const isOpen = (sighting: Sighting | undefined): boolean =>
  sighting?.followUps === 0 && !sighting.isAnswering;

/**
 * Call it as soon as the handler has returned.
 * @param part the job itself, or one of its steps or `once()` calls
 */
export function wasCutShort(part: object, job: Work): boolean {
  return isOpen(latest.get(part)) || (isOpen(latestAnywhere.get(job)) && !job.hasSettled);
}
