/**
 * One iterator over a live query. It buffers nothing: each `next()` gets the newest result that differs
 * from its last. It is not a generator, whose `return()` would wait for a pending `next()`.
 */
import { type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { equalBytes } from '../../../base/compare-bytes.ts';
import { thawValue } from '../../../machine/frozen-value.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { LiveQuery, LiveResult, QueryViewer } from './live-query.ts';
import type { LiveTask, LiveTasks } from './live-tasks.ts';

type Next = IteratorResult<unknown, undefined>;

export interface ViewerInit {
  readonly tasks: LiveTasks;
  /** Each of them ends the iterator. */
  readonly signals: readonly (CancelSignal | undefined)[];
  /** Called by the first `next()`, so that an unused iterator holds nothing. */
  open(): LiveQuery;
}

const done: Next = Object.freeze({ done: true, value: undefined });

export function viewOf(init: ViewerInit): AsyncIterableIterator<unknown> {
  const viewer = new Viewer(init);
  const iterator = {
    next: () => viewer.next(),
    async return() {
      viewer.end();
      return done;
    },
    [Symbol.asyncIterator]: () => iterator,
  };
  return iterator;
}

class Viewer implements QueryViewer, LiveTask {
  readonly #init: ViewerInit;
  /** The pending calls of `next()`, oldest first. */
  readonly #pulls: ((next: Next | Promise<never>) => void)[] = [];
  #query: LiveQuery | undefined;
  #last: LiveResult | undefined;
  #unlisten: Cancel | undefined;
  #isQueued = false;
  #hasEnded = false;

  constructor(init: ViewerInit) {
    this.#init = init;
  }

  next(): Promise<Next> {
    if (this.#query === undefined && !this.#hasEnded) this.#start();
    if (this.#hasEnded) return Promise.resolve(done);
    const next = new Promise<Next>((resolve) => this.#pulls.push(resolve));
    // Otherwise the result may lack a command that the caller has just awaited.
    if (!this.#query!.isStale) this.onRun();
    return next;
  }

  onRun(): void {
    const { result, failure } = this.#query!;
    const hasNews = result !== this.#last || failure !== undefined;
    if (this.#isQueued || this.#pulls.length === 0 || !hasNews) return;
    this.#isQueued = true;
    this.#init.tasks.add(this);
  }

  perform(): void {
    this.#isQueued = false;
    if (this.#hasEnded) return;
    const { result, failure } = this.#query!;
    if (failure !== undefined) {
      this.#pulls.shift()!(Promise.reject(failure.error));
      return this.end();
    }
    const isSame = this.#last !== undefined && hasChangedBack(this.#last, result!);
    this.#last = result;
    if (!isSame) this.#pulls.shift()!({ done: false, value: thawValue(result!.frozen) });
  }

  end(): void {
    this.#hasEnded = true;
    this.#unlisten?.();
    this.#query?.leave(this);
    this.#query = undefined;
    this.#last = undefined;
    for (const resolve of this.#pulls.splice(0)) resolve(done);
  }

  #start(): void {
    this.#unlisten = whenFired(this.#init.signals, () => this.end());
    if (this.#hasEnded) return;
    this.#query = this.#init.open();
    this.#query.join(this);
  }
}

/** Only a viewer that has skipped a result can miss a change, so those that keep up compare no bytes. */
function hasChangedBack(seen: LiveResult, latest: LiveResult): boolean {
  return latest.number > seen.number + 1 && equalBytes(seen.encoded, latest.encoded);
}
