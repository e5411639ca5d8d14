/**
 * The `'use cache'` calls of one request. Next's table of calls in progress is out of reach, but just before it
 * joins one, it looks among the request's completed calls and awaits what it finds. This class takes their place.
 */
import type { CallResult, WorkStore } from './next-modules.ts';
import type { RunningLoads } from './running-loads.ts';
import type { SharedTags } from './shared-tags.ts';

/** Next discards a completed call of this age, and goes on as if it had found none. */
const outdated: CallResult = { entry: { pendingMetadata: { timestamp: 0, tags: [] } } };

export class RequestCalls extends Map<string, Promise<CallResult>> {
  readonly tags: SharedTags;
  readonly #work: WorkStore;
  readonly #loads: RunningLoads;
  /** Their results are read from the handler each time, or a later call could cache an expired one as its own. */
  readonly #sharedKeys = new Set<string>();
  #refreshed: Promise<void> | undefined;

  constructor(work: WorkStore, tags: SharedTags, loads: RunningLoads) {
    super();
    this.tags = tags;
    this.#work = work;
    this.#loads = loads;
  }

  override get(key: string): Promise<CallResult> | undefined {
    if (!this.#loads.has(key)) return this.#sharedKeys.has(key) ? undefined : super.get(key);
    this.#sharedKeys.add(key);
    const ended = this.refresh().then(() => this.#loads.overtakenEnded(key));
    return ended.then(() => outdated);
  }

  /** Next is about to read the handler, for a call that others can already join. */
  lead(handlerKey: string): void {
    const pending = this.#work.pendingCacheInvocations ?? new Map<string, never>();
    // The handler's key can have a suffix, such as the root parameters.
    const key = pending.has(handlerKey)
      ? handlerKey
      : pending.keys().find((each) => handlerKey.startsWith(each));
    if (key === undefined) return;
    const ended = pending.get(key)!.then(({ entry }) => entry?.pendingCompletion);
    this.#sharedKeys.add(key);
    this.#loads.add(key, ended);
  }

  refresh(): Promise<void> {
    this.#refreshed ??= this.tags.refresh();
    return this.#refreshed;
  }
}
