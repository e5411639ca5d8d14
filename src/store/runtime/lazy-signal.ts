/**
 * An AbortSignal that is created only if a handler reads it, because creating one takes as much CPU
 * time as acquiring a lock.
 */
import { getter } from '../../base/prototypes.ts';

/**
 * A symbol instead of a private field, which would be unreachable through a Proxy of the object.
 */
const source = Symbol('signal');

/**
 * One descriptor for all objects: V8 makes an object with its own getter function a slow
 * dictionary.
 */
const signalProperty = getter(function (this: { [source]: LazySignal }) {
  return this[source].signal;
});

/** Adds `signal` to an object for a handler. Spreading the object copies it, like any property. */
export function withSignal<Target extends object>(
  target: Target,
  lazy: LazySignal,
): Target & { readonly signal: AbortSignal } {
  Object.defineProperty(target, source, { value: lazy });
  return Object.defineProperty(target, 'signal', signalProperty) as Target & {
    signal: AbortSignal;
  };
}

export class LazySignal {
  #controller: AbortController | undefined;
  #reason: (() => unknown) | undefined;

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#reason !== undefined) this.#controller.abort(this.#reason());
    }
    return this.#controller.signal;
  }

  /** Aborts the signal. Only the first call's reason is used. */
  abort(reason: () => unknown): void {
    if (this.#reason !== undefined) return;
    this.#reason = reason;
    this.#controller?.abort(reason());
  }
}
