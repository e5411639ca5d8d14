/**
 * Distinguishes runtime errors from deliberately thrown ones, although both may be TypeErrors.
 * Errors that code constructs are tracked during a simulation; the rest come from the JavaScript
 * engine.
 */
import { AssertionError } from '../base/assert.ts';

/** What the engine throws where a program is wrong. */
export const runtimeErrorNames = ['TypeError', 'RangeError', 'ReferenceError'] as const;

const kinds: readonly unknown[] = runtimeErrorNames.map((name) => globalThis[name].prototype);
const madeOnPurpose = new WeakSet<object>();

/** Stands in for a constructor of errors while a trap is set, and remembers what is made with it. */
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

/** Whether a program is wrong that throws this; the trap's own errors say so too. */
export function isRuntimeError(error: unknown): error is Error {
  if (error instanceof AssertionError) return true;
  if (!(error instanceof Error) || madeOnPurpose.has(error)) return false;
  return kinds.includes(Object.getPrototypeOf(error));
}
