/** A queue from callbacks to `for await`, with backpressure. Either side can end it. */

interface Waiting<T> {
  resolve(result: IteratorResult<T>): void;
  reject(error: unknown): void;
}

export class AsyncQueue<T> implements AsyncIterableIterator<T> {
  readonly #limit: number;
  readonly #stopped: () => void;
  readonly #onDrain: () => void;
  readonly #items: T[] = [];
  #end: 'done' | { readonly error: unknown } | undefined;
  #waiting: Waiting<T>[] = [];
  #full = false;

  /**
   * @param init.limit the size from which `push` returns false
   * @param init.onDrain called when a full queue has drained to half
   * @param init.stopped called once, when either side ends the queue
   */
  constructor(init: { readonly limit: number; onDrain?(): void; stopped?(): void }) {
    this.#limit = init.limit;
    this.#onDrain = () => init.onDrain?.();
    this.#stopped = () => init.stopped?.();
  }

  get size(): number {
    return this.#items.length;
  }

  get ended(): boolean {
    return this.#end !== undefined;
  }

  /** Always accepts the item. False asks the producer to pause until there is room. */
  push(item: T): boolean {
    if (this.#end !== undefined) return true;
    const waiting = this.#waiting.shift();
    if (waiting !== undefined) waiting.resolve({ done: false, value: item });
    else this.#items.push(item);
    this.#full = this.#items.length >= this.#limit;
    return !this.#full;
  }

  /** Delivers the queued items, and then ends or fails the iteration. */
  end(failure?: { readonly error: unknown }): void {
    if (this.#end !== undefined) return;
    this.#end = failure ?? 'done';
    for (const waiting of this.#waiting.splice(0)) this.#finish(waiting);
    this.#stopped();
  }

  next(): Promise<IteratorResult<T>> {
    const [item] = this.#items;
    if (this.#items.length > 0) {
      this.#items.shift();
      if (this.#full && this.#items.length < this.#limit / 2) {
        this.#full = false;
        this.#onDrain();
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
    this.#end = 'done';
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** Reports a failure only once. */
  #finish(waiting: Waiting<T>): void {
    const end = this.#end;
    this.#end = 'done';
    if (typeof end === 'object') waiting.reject(end.error);
    else waiting.resolve({ done: true, value: undefined });
  }
}
