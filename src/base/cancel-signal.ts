/**
 * A lightweight cancellation signal. It implements the subset of AbortSignal used here, so either
 * can be passed. Creating an AbortSignal costs several µs per request; this costs almost nothing.
 */

/** What is listened to: an AbortSignal is one. */
export interface CancelSignal {
  readonly aborted: boolean;
  /** Why it fired. */
  readonly reason: unknown;
  addEventListener(
    type: 'abort',
    listener: () => void,
    options?: { readonly once?: boolean },
  ): void;
  removeEventListener(type: 'abort', listener: () => void): void;
}

/**
 * Calls `listener` when the first of the signals fires, and at once if one has.
 * @returns how to listen no more
 */
export function whenFired(
  signals: readonly (CancelSignal | undefined)[],
  listener: (reason: unknown) => void,
): () => void {
  const cleanUp: (() => void)[] = [];
  const stop = (): void => {
    for (const clean of cleanUp.splice(0)) clean();
  };
  for (const signal of signals) {
    if (!signal) continue;
    const fired = (): void => {
      stop();
      listener(signal.reason);
    };
    if (signal.aborted) {
      fired();
      break;
    }
    signal.addEventListener('abort', fired);
    cleanUp.push(() => signal.removeEventListener('abort', fired));
  }
  return stop;
}

/** One that is fired by hand. Each listener is called once, in the order in which they came. */
export class CancelController implements CancelSignal {
  aborted = false;
  reason: unknown = undefined;
  #listeners: (() => void)[] = [];

  addEventListener(_type: 'abort', listener: () => void): void {
    if (this.aborted || this.#listeners.includes(listener)) return;
    // An array that something is pushed to gets room for many, and most have one.
    if (this.#listeners.length === 0) this.#listeners = [listener];
    else this.#listeners.push(listener);
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    const at = this.#listeners.indexOf(listener);
    if (at >= 0 && at === this.#listeners.length - 1) this.#listeners.pop();
    else if (at >= 0) this.#listeners.splice(at, 1);
  }

  /** Fires, unless it has. What a listener throws goes to the caller, once all were called. */
  fire(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    const listeners = this.#listeners;
    this.#listeners = [];
    let failure: { readonly error: unknown } | undefined;
    for (const listener of listeners) {
      try {
        listener();
      } catch (error) {
        failure ??= { error };
      }
    }
    if (failure !== undefined) throw failure.error;
  }
}
