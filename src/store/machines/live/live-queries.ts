/** The live queries of one machine, indexed by the keys that they have read. */
import type { Cancel } from '../../../ports/callbacks.ts';
import type { ByteString } from '../../../primitives/byte-string.ts';
import type { Copy } from '../copy.ts';
import type { Follower } from '../follower.ts';
import { headKey } from '../layout.ts';
import { type LiveOwner, LiveQuery, type RunQuery } from './live-query.ts';
import type { LiveTasks } from './live-tasks.ts';

/** How often a query that has read the clock runs. */
const clockRefreshMs = 10_000;
/** Any query may depend on something that cannot be observed, such as a variable or another clock. */
const refreshMs = 300_000;

export class LiveQueries implements LiveOwner {
  readonly tasks: LiveTasks;
  readonly #follower: Follower;
  readonly #byId = new Map<string, LiveQuery>();
  readonly #readers = new Map<ByteString, Set<LiveQuery>>();
  #loads = 0;
  /** Set while there are queries. */
  #cancelRefresh: Cancel | undefined;

  constructor(tasks: LiveTasks, follower: Follower) {
    this.tasks = tasks;
    this.#follower = follower;
  }

  get copy(): Copy {
    return this.#follower.latest!.copy;
  }

  /** @param id the same for the viewers of one query and input */
  open(id: string, run: RunQuery): LiveQuery {
    if (!this.#byId.has(id)) this.#byId.set(id, new LiveQuery(this, id, run));
    this.copy.onChange = this.#invalidate;
    this.#cancelRefresh ??= this.#startRefreshing();
    return this.#byId.get(id)!;
  }

  remove({ id }: LiveQuery): void {
    this.#byId.delete(id);
    if (this.#byId.size > 0) return;
    this.#cancelRefresh?.();
    this.#cancelRefresh = undefined;
    const copy = this.#follower.latest?.copy;
    if (copy !== undefined) copy.onChange = undefined;
  }

  follow(query: LiveQuery, before: Iterable<ByteString>, after: Iterable<ByteString>): void {
    const readers = this.#readers;
    const dropped = new Set(before);
    for (const key of after)
      if (!dropped.delete(key))
        readers.set(key, (readers.get(key) ?? new Set<LiveQuery>()).add(query));
    for (const key of dropped) {
      const others = readers.get(key)!;
      others.delete(query);
      if (others.size === 0) readers.delete(key);
    }
  }

  /** Call it after each commit and load. */
  changed(): void {
    const isReloaded = this.#loads !== this.#follower.loads;
    this.#loads = this.#follower.loads;
    if (this.#byId.size === 0) return;
    if (!isReloaded) return this.#invalidate(headKey);
    this.copy.onChange = this.#invalidate;
    this.#invalidateAll();
  }

  #startRefreshing(): Cancel {
    const refresh = (intervalMs: number, hasReadClock: boolean): Cancel =>
      this.tasks.every(intervalMs, () => {
        for (const query of this.#byId.values())
          if (query.hasReadClock === hasReadClock) query.invalidate();
      });
    const cancels = [refresh(clockRefreshMs, true), refresh(refreshMs, false)];
    return () => {
      for (const cancel of cancels) cancel();
    };
  }

  #invalidateAll(): void {
    for (const query of this.#byId.values()) query.invalidate();
  }

  readonly #invalidate = (key: ByteString): void => {
    for (const query of this.#readers.get(key) ?? []) query.invalidate();
  };
}
