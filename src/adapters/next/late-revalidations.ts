/**
 * A worker, `lead()`, watch or timer that a request has started runs in that request's async context. Next's
 * `revalidateTag()` adds to the request's list of revalidations, which nobody may read after the response.
 * So it throws in a job, which could complete before the revalidation is acknowledged, and is sent at once elsewhere.
 */
import { QuorateError } from '../../base/errors.ts';
import { handlerContext } from '../../store/runtime/handler-context.ts';
import type { NextModules, WorkStore } from './next-modules.ts';

/** Other readers of the list, such as `fetch`, keep working in a job. */
const refusing = {
  findIndex: () => -1,
  push(): never {
    const text =
      "a job cannot call Next's revalidateTag(), revalidatePath() or updateTag(): call revalidate() of quorate/next instead";
    throw new QuorateError('invalid-config', text);
  },
};

const guarded = new WeakSet<object>();

/** Makes each of Next's revalidations take effect or throw, also after its request has ended. */
export function guardLateRevalidations(storage: NextModules['workAsyncStorage']): void {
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
  const unsent: unknown[] = [];

  async function send(): Promise<void> {
    const { afterContext, incrementalCache, cacheLifeProfiles } = work;
    const pendingRevalidatedTags = unsent.splice(0);
    const batch = { incrementalCache, cacheLifeProfiles, pendingRevalidatedTags };
    await afterContext?.executeRevalidations(batch);
  }
  /** The list gets each one too, because Next still reads it at the end of `after()` or of an abandoned request. */
  const sending = {
    /** Next would only change the date of a repeat. Without the earlier one, it calls `push()`. */
    findIndex(isSame: (item: unknown) => boolean): number {
      list = list?.filter((item) => !isSame(item));
      return -1;
    },
    push(item: unknown): void {
      list?.push(item);
      if (unsent.push(item) === 1) work.afterContext?.addThenable(Promise.resolve().then(send));
    },
  };

  Object.defineProperty(work, 'pendingRevalidatedTags', {
    enumerable: true,
    configurable: true,
    get() {
      if (isInJob()) return Object.assign([...(list ?? [])], refusing);
      return list && work.afterContext?.isRequestClosed ? Object.assign([...list], sending) : list;
    },
    set(given: unknown[]) {
      list = given;
    },
  });
}
