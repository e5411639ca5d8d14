/** Tells whether waiting for a job's run would deadlock the caller. */
import { handlerContext } from '../runtime/handler-context.ts';
import type { Work } from '../runtime/work.ts';

interface OpenRun {
  readonly job: object;
  /** The jobs whose runs it waits for. They never lead back to its own. */
  readonly awaited: Set<object>;
}

const openRuns = new Map<Work, OpenRun>();

/** Counts `work` as the job's run until `run` settles. */
export async function asOpenRun<Result>(
  job: object,
  work: Work,
  run: () => Promise<Result>,
): Promise<Result> {
  openRuns.set(work, { job, awaited: new Set() });
  try {
    return await run();
  } finally {
    openRuns.delete(work);
  }
}

/** Notes that the caller waits for the job's run. Returns false if that is its own run, or waits for it. */
export function startWaiting(job: object): boolean {
  const { work } = handlerContext.current;
  const caller = work && openRuns.get(work.job);
  if (caller === undefined) return true;
  if (leadsTo(job, caller.job)) return false;
  caller.awaited.add(job);
  return true;
}

function leadsTo(from: object, to: object): boolean {
  if (from === to) return true;
  const { awaited = [] } = openRuns.values().find(({ job }) => job === from) ?? {};
  return [...awaited].some((next) => leadsTo(next, to));
}
