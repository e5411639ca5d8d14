/**
 * Distinguishes runtime errors from deliberately thrown ones, although both may be TypeErrors.
 * Errors that code constructs are tracked during a simulation; the rest come from the JavaScript
 * engine.
 */
import { AssertionError } from '../base/assert.ts';

/** The errors that the JavaScript engine throws for programming mistakes. */
export const runtimeErrorNames = ['TypeError', 'RangeError', 'ReferenceError'] as const;

const kinds: readonly unknown[] = runtimeErrorNames.map((name) => globalThis[name].prototype);
const madeOnPurpose = new WeakSet<object>();

/** Wraps an error constructor while the trap is set, to track the errors that code creates. */
export function remembering(name: (typeof runtimeErrorNames)[number]): ErrorConstructor {
  const remember = (error: object): object => {
    madeOnPurpose.add(error);
    return error;
  };
  return new Proxy<ErrorConstructor>(globalThis[name], {
    construct: (target, input, made) => remember(Reflect.construct(target, input, made) as object),
    apply: (target, _, input) => remember(Reflect.apply(target, undefined, input) as object),
  });
}

/** Whether an error indicates a programming mistake. The trap's own errors count. */
export function isRuntimeError(error: unknown): error is Error {
  if (error instanceof AssertionError) return true;
  if (!(error instanceof Error) || madeOnPurpose.has(error)) return false;
  return kinds.includes(Object.getPrototypeOf(error));
}
