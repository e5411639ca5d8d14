/**
 * Next lets a request join a render or `'use cache'` call of the same key that is in progress, and asks no handler.
 * A load's tags are unknown until it ends. So if any revalidation has arrived since it began, the request waits for
 * its end, as it would by joining, and then starts over.
 */
import { ChurnMap } from '../../base/churn-map.ts';
import type { TagTimes } from './tag-times.ts';

export class RunningLoads {
  readonly #times: TagTimes;
  /** For each load of a key, its end and the arrivals at its start. */
  readonly #byKey = new ChurnMap<string, Map<Promise<unknown>, number>>();

  constructor(times: TagTimes) {
    this.#times = times;
  }

  has(key: string): boolean {
    return this.#byKey.get(key) !== undefined;
  }

  add(key: string, load: Promise<unknown>): void {
    const loads = this.#byKey.get(key) ?? new Map();
    const remove = (): void => {
      loads.delete(ended);
      if (loads.size === 0) this.#byKey.take(key);
    };
    // Next reports a failure to the load's own request.
    const ended = load.then(remove, remove);
    this.#byKey.set(key, loads.set(ended, this.#times.arrivals));
  }

  /** Call it after catching up. Once it resolves, any load of the key may be joined. */
  overtakenEnded(key: string): Promise<unknown> {
    const loads = [...(this.#byKey.get(key) ?? [])];
    return Promise.all(loads.map(([ended, arrivals]) => arrivals < this.#times.arrivals && ended));
  }
}
