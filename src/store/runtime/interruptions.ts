/**
 * Tells whether a handler that has returned was cut short by a shutdown, or by its worker's stop:
 *
 *     while (!signal.aborted) await sendNext();             // saw the stop, so it runs again
 *     if (signal.aborted) return writes.push(queue, rest);  // pushed a follow-up, so it is done
 *     await sendAll();                                      // never looked, so it is done
 *
 * A follow-up is a push after the handler last saw the stop. An earlier one is part of its ordinary work.
 * The async context does not show who pushes, because a pool runs others' callbacks in it. So a push
 * without the handler's `writes` counts only if it goes to the job's own queue, or begins in the
 * synchronous run that read the signal. It must not fail, or be ignored for having the job's own id.
 */
import { type HandlerContext, handlerContext } from './handler-context.ts';
import type { Work } from './work.ts';

/** One look at the signal. The next look replaces it. */
interface Sighting {
  followUps: number;
}

/** A push without a handler's `writes`, in the context of a job that has seen a stop. */
export interface DirectPush {
  readonly sightings: readonly Sighting[];
  readonly isByReader: boolean;
}

interface Push {
  readonly queue: string;
  readonly id?: string | undefined;
  /** Absent for `'ignore'`. */
  readonly ifExists?: string | undefined;
}

/** By job, `once()` call and step. */
const latest = new WeakMap<object, Sighting>();
/** By job, those of a listener. That may belong to any of its steps or `once()` calls. */
const latestAnywhere = new WeakMap<Work, Sighting>();
/** The context of the synchronous run that has just read a signal. */
let reading: HandlerContext | undefined;
/** The contexts of code that continues such a run. A pool that was already busy has none of them. */
const readers = new WeakSet<HandlerContext>();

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
    latest.set(part, { followUps: 0 });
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
    latestAnywhere.set(job, { followUps: 0 });
}

/** The job's own item is still running, so `'replace-finished'` leaves it alone too. */
const isIgnored = ({ queue, id, ifExists }: Push, { init: { item } }: Work): boolean =>
  item?.queue === queue &&
  item.id === id &&
  (ifExists === undefined || ifExists === 'replace-finished');

/** @param owner the handler whose `writes` take the push */
export function noteOwnPush(owner: HandlerContext, push: Push): void {
  const job = owner.work?.job;
  if (job === undefined || !latest.has(job) || isIgnored(push, job)) return;
  for (const sighting of sightingsOf(job, [owner, handlerContext.current])) sighting.followUps += 1;
}

/** Undefined if the push that begins now cannot be a follow-up. Pass the result to {@link answerPush}. */
export function beginPush(push: Push): DirectPush | undefined {
  const caller = handlerContext.current;
  const { stopping } = caller;
  const job = (stopping ?? caller).work?.job;
  if (job === undefined || !latest.has(job) || isIgnored(push, job)) return undefined;
  if (caller !== reading && job.init.item?.queue !== push.queue) return undefined;
  const sightings = sightingsOf(job, [stopping ?? caller]);
  return { sightings, isByReader: stopping !== undefined || readers.has(caller) };
}

/** Passes on the answer to a push, and notes whether it was a follow-up. */
export function answerPush<Answer>(
  push: DirectPush | undefined,
  answering: Promise<Answer>,
): Promise<Answer> {
  if (push === undefined) return answering;
  const add = (count: number): void => {
    for (const sighting of push.sightings) sighting.followUps += count;
  };
  // A handler may return without awaiting its push, but an unanswered one may also be a pool's.
  if (push.isByReader) add(1);
  return answering.then(
    (answer) => {
      if (!push.isByReader) add(1);
      return answer;
    },
    (error: unknown) => {
      if (push.isByReader) add(-1);
      throw error;
    },
  );
}

const isOpen = (sighting: Sighting | undefined): boolean => sighting?.followUps === 0;

/**
 * Call it as soon as the handler has returned.
 * @param part the job itself, or one of its steps or `once()` calls
 */
export function wasCutShort(part: object, job: Work): boolean {
  return isOpen(latest.get(part)) || (isOpen(latestAnywhere.get(job)) && !job.hasSettled);
}
