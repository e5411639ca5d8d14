/**
 * An AbortSignal that is created only if a handler reads it, because creating one takes as much CPU
 * time as acquiring a lock.
 */
import { CancelController, type CancelSignal } from '../../base/cancel-signal.ts';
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

/** Set by the entry point, because this layer cannot import Node's modules. */
export const signalFollowers = {
  abort(controller: AbortController, reason: unknown, _onHeard: () => void): AbortSignal[] {
    controller.abort(reason);
    return [controller.signal];
  },
  hiddenReads: (_signal: AbortSignal): symbol[] => [],
};

const owners = new WeakMap<CancelSignal, LazySignal>();

export class LazySignal {
  #controller: AbortController | undefined;
  #reason: (() => unknown) | undefined;
  #onSeen: (() => void) | undefined;
  #unseen: CancelController | undefined;

  /** Undefined unless the store has given this signal to a handler. */
  static of(signal: CancelSignal | undefined): LazySignal | undefined {
    return signal && owners.get(signal);
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      owners.set(this.#controller.signal, this);
      if (this.#reason !== undefined) this.#fire(this.#controller);
    }
    return this.#controller.signal;
  }

  /** Reading this does not count as seeing the signal. */
  get reason(): unknown {
    return this.#reason?.();
  }

  /** Fires with the signal, but does not count as seeing it. Whoever passes it on must call `onSeen`. */
  get unseen(): CancelSignal {
    this.#unseen ??= new CancelController();
    if (this.#reason !== undefined) this.#unseen.fire(this.reason);
    return this.#unseen;
  }

  get onSeen(): (() => void) | undefined {
    return this.#onSeen;
  }

  /**
   * Aborts the signal. Only the first call counts.
   * @param onSeen called whenever the holder of the signal can have noticed that
   */
  abort(reason: () => unknown, onSeen?: () => void): void {
    if (this.#reason !== undefined) return;
    this.#reason = reason;
    this.#onSeen = onSeen;
    if (this.#controller !== undefined) this.#fire(this.#controller);
    this.#unseen?.fire(this.reason);
  }

  #fire(controller: AbortController): void {
    const onSeen = this.#onSeen;
    if (onSeen === undefined) return controller.abort(this.reason);
    for (const signal of signalFollowers.abort(controller, this.reason, onSeen))
      reportReads(signal, onSeen);
  }
}

function reportReads(signal: AbortSignal, onRead: () => void): void {
  const names = ['aborted', 'reason', 'throwIfAborted', ...signalFollowers.hiddenReads(signal)];
  for (const name of names) {
    const value: unknown = Reflect.get(signal, name);
    const read = (): unknown => {
      onRead();
      return value;
    };
    Object.defineProperty(signal, name, { ...getter(read), enumerable: false });
  }
}
