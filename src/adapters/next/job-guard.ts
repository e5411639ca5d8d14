/**
 * A worker that a request has started runs its jobs in that request's async context. Next's `revalidateTag()` would
 * add to the request's list of revalidations, which nobody reads after the response.
 */
import { QuorateError } from '../../base/errors.ts';
import { handlerContext } from '../../store/runtime/handler-context.ts';
import type { NextModules, WorkStore } from './next-modules.ts';

/** Other readers of the list, such as `fetch`, keep working in a job. */
const closed = {
  findIndex: () => -1,
  push(): never {
    const text =
      "a job cannot call Next's revalidateTag(), revalidatePath() or updateTag(): call revalidate() of quorate/next instead";
    throw new QuorateError('invalid-config', text);
  },
};

const guarded = new WeakSet<object>();

/** Makes Next's revalidations throw in a job or a scheduled run. */
export function guardJobs(storage: NextModules['workAsyncStorage']): void {
  if (guarded.has(storage)) return;
  guarded.add(storage);
  const run = storage.run.bind(storage);
  storage.run = (work, ...rest) => {
    if (work) guard(work);
    return run(work, ...rest);
  };
}

function isInJob(): boolean {
  const job = handlerContext.current.work?.job;
  return job !== undefined && !job.init.isOnce;
}

function guard(work: WorkStore): void {
  if (Object.getOwnPropertyDescriptor(work, 'pendingRevalidatedTags')?.get) return;
  let list = work.pendingRevalidatedTags;
  Object.defineProperty(work, 'pendingRevalidatedTags', {
    enumerable: true,
    configurable: true,
    get: () => (isInJob() ? Object.assign([...(list ?? [])], closed) : list),
    set(given: unknown[]) {
      list = given;
    },
  });
}
