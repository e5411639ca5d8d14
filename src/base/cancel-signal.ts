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
 * @returns a function that stops listening
 */
export function whenFired(
  signals: readonly (CancelSignal | undefined)[],
  listener: (reason: unknown) => void,
): () => void {
  let first: Subscription | undefined;
  const stop = (): void => {
    for (; first !== undefined; first = first.sibling) first.cancel();
  };
  const fired = (reason: unknown): void => {
    stop();
    listener(reason);
  };
  for (const signal of signals) {
    if (!signal) continue;
    if (signal.aborted) {
      fired(signal.reason);
      break;
    }
    const subscription =
      signal instanceof CancelController ? signal.subscribe(fired) : listenTo(signal, fired);
    subscription.sibling = first;
    first = subscription;
  }
  return stop;
}

export interface Subscription {
  /** Another subscription of the same `whenFired` call. */
  sibling: Subscription | undefined;
  cancel(): void;
}

function listenTo(signal: CancelSignal, listener: (reason: unknown) => void): Subscription {
  const fired = (): void => listener(signal.reason);
  signal.addEventListener('abort', fired);
  return { sibling: undefined, cancel: () => signal.removeEventListener('abort', fired) };
}

/** A member of a circular list. A session's signal has a listener for each of its locks and calls. */
class Link implements Subscription {
  readonly listener: (reason: unknown) => void;
  previous: Link = this;
  next: Link = this;
  sibling: Subscription | undefined = undefined;

  constructor(listener: (reason: unknown) => void) {
    this.listener = listener;
  }

  cancel(): void {
    this.previous.next = this.next;
    this.next.previous = this.previous;
    this.previous = this;
    this.next = this;
  }
}

const ignore = (): void => {};

/** A signal that is fired by hand. Each listener is called once, in the order in which they came. */
export class CancelController implements CancelSignal {
  aborted = false;
  reason: unknown = undefined;
  /** The list's sentinel. Most signals never get a listener. */
  #head: Link | undefined;
  /** The links of `addEventListener`, which are found by their function. */
  #added: Link[] | undefined;

  addEventListener(_type: 'abort', listener: () => void): void {
    if (this.aborted || this.#indexOf(listener) >= 0) return;
    const link = this.subscribe(listener) as Link;
    // An array that something is pushed to gets room for many, and most have one.
    if (this.#added === undefined) this.#added = [link];
    else this.#added.push(link);
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    const at = this.#indexOf(listener);
    if (at < 0) return;
    const added = this.#added!;
    added[at]!.cancel();
    added[at] = added[added.length - 1]!;
    added.pop();
  }

  /** Adds a listener that can be removed in constant time. It is never called if the signal has fired. */
  subscribe(listener: (reason: unknown) => void): Subscription {
    const link = new Link(listener);
    if (this.aborted) return link;
    this.#head ??= new Link(ignore);
    link.next = this.#head;
    link.previous = this.#head.previous;
    link.previous.next = link;
    this.#head.previous = link;
    return link;
  }

  /** Fires, unless it has. What a listener throws goes to the caller, once all were called. */
  fire(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    this.#added = undefined;
    const head = this.#head;
    let failure: { readonly error: unknown } | undefined;
    while (head !== undefined && head.next !== head) {
      const { next } = head;
      next.cancel();
      try {
        next.listener(reason);
      } catch (error) {
        failure ??= { error };
      }
    }
    if (failure !== undefined) throw failure.error;
  }

  #indexOf(listener: () => void): number {
    const added = this.#added;
    let at = (added?.length ?? 0) - 1;
    while (at >= 0 && added![at]!.listener !== listener) at--;
    return at;
  }
}
