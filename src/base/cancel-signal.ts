/**
 * A lightweight cancellation signal. It implements the subset of AbortSignal used here, so either
 * can be passed. Creating an AbortSignal costs several µs per request; this costs almost nothing.
 */
import { QuorateError } from './errors.ts';

/** The listening side of a cancellation. An AbortSignal satisfies it. */
export interface CancelSignal {
  readonly aborted: boolean;
  /** The reason that the signal fired with. */
  readonly reason: unknown;
  addEventListener(
    type: 'abort',
    listener: () => void,
    options?: { readonly once?: boolean },
  ): void;
  removeEventListener(type: 'abort', listener: () => void): void;
}

/**
 * Calls `listener` when the first of the signals fires, or immediately if one already has.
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

/** The error of a request whose signal has fired. */
export function aborted(signal: CancelSignal, maybeApplied: boolean): QuorateError {
  return new QuorateError('aborted', 'the request was aborted by the caller', {
    maybeApplied,
    cause: signal.reason,
  });
}

export interface Subscription {
  /**
   * The next subscription made by the same `whenFired` call, so that they are cancelled together.
   */
  sibling: Subscription | undefined;
  cancel(): void;
}

/** One listener on an AbortSignal, for all of its subscriptions. */
interface Relay {
  readonly controller: CancelController;
  readonly fired: () => void;
  subscriptions: number;
}

/** One shared listener per AbortSignal: Node warns above ten, and adding one takes linear time. */
const relays = new WeakMap<CancelSignal, Relay>();

function listenTo(signal: CancelSignal, listener: (reason: unknown) => void): Subscription {
  const relay = relays.get(signal) ?? addRelay(signal);
  const link = relay.controller.subscribe(listener);
  relay.subscriptions++;
  const cancel = (): void => {
    link.cancel();
    if (--relay.subscriptions > 0) return;
    relays.delete(signal);
    signal.removeEventListener('abort', relay.fired);
  };
  return { sibling: undefined, cancel };
}

function addRelay(signal: CancelSignal): Relay {
  const controller = new CancelController();
  const relay = { controller, fired: () => controller.fire(signal.reason), subscriptions: 0 };
  signal.addEventListener('abort', relay.fired);
  relays.set(signal, relay);
  return relay;
}

/**
 * A listener in a circular linked list, which allows removal in constant time. A session's signal
 * has a listener for each of its locks and calls.
 */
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

/** A signal that is fired explicitly. Listeners are called once each, in registration order. */
export class CancelController implements CancelSignal {
  aborted = false;
  reason: unknown = undefined;
  /** The list's sentinel. Most signals never get a listener. */
  #head: Link | undefined;
  /** Links added by `addEventListener`, which are looked up by function for removal. */
  #added: Link[] | undefined;

  get hasListeners(): boolean {
    return this.#head !== undefined && this.#head.next !== this.#head;
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    if (this.aborted || this.#indexOf(listener) >= 0) return;
    const link = this.subscribe(listener) as Link;
    // Pushing to an empty array over-allocates, and most signals have one listener.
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

  /** Fires at most once. A listener's error is rethrown after all listeners have run. */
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
