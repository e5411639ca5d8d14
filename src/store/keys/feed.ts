/**
 * From callbacks to `for await`: what is pushed is given out in order, and whoever waits is released
 * when it ends, whichever side ends it.
 */

interface Waiting<T> {
  resolve(result: IteratorResult<T>): void;
  reject(error: unknown): void;
}

/** One reader at a time may wait. */
export class Feed<T> implements AsyncIterableIterator<T> {
  readonly #limit: number;
  readonly #stopped: () => void;
  readonly #room: () => void;
  readonly #items: T[] = [];
  #end: { readonly error?: unknown } | undefined;
  #waiting: Waiting<T>[] = [];
  #full = false;

  /**
   * @param init.limit items from which on {@link Feed.push} asks to wait
   * @param init.room there is room again
   * @param init.stopped the reader wants no more, or the feed has ended; called once
   */
  constructor(init: { readonly limit: number; room?(): void; stopped?(): void }) {
    this.#limit = init.limit;
    this.#room = () => init.room?.();
    this.#stopped = () => init.stopped?.();
  }

  /** Takes the item in any case; false: no more, please, before there is room. */
  push(item: T): boolean {
    if (this.#end !== undefined) return true;
    const waiting = this.#waiting.shift();
    if (waiting !== undefined) waiting.resolve({ done: false, value: item });
    else this.#items.push(item);
    this.#full = this.#items.length >= this.#limit;
    return !this.#full;
  }

  /** What was pushed before is still given out; then the walk ends, or fails. */
  end(failure?: { readonly error: unknown }): void {
    if (this.#end !== undefined) return;
    this.#end = failure ?? {};
    for (const waiting of this.#waiting.splice(0)) this.#finish(waiting);
    this.#stopped();
  }

  next(): Promise<IteratorResult<T>> {
    const [item] = this.#items;
    if (this.#items.length > 0) {
      this.#items.shift();
      if (this.#full && this.#items.length < this.#limit / 2) {
        this.#full = false;
        this.#room();
      }
      return Promise.resolve({ done: false, value: item as T });
    }
    return new Promise((resolve, reject) => {
      if (this.#end === undefined) this.#waiting.push({ resolve, reject });
      else this.#finish({ resolve, reject });
    });
  }

  async return(): Promise<IteratorResult<T>> {
    this.#items.length = 0;
    this.end();
    this.#end = {};
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** A failure is told once; then the walk is over. */
  #finish(waiting: Waiting<T>): void {
    const end = this.#end;
    this.#end = {};
    if (end !== undefined && 'error' in end) waiting.reject(end.error);
    else waiting.resolve({ done: true, value: undefined });
  }
}
