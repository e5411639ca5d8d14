/**
 * Distinguishes runtime errors from deliberately thrown ones, although both may be TypeErrors.
 * Errors that code constructs are tracked during a simulation; the rest come from the JavaScript
 * engine.
 */
import { AssertionError } from '../base/assert.ts';

/** The errors that the JavaScript engine throws for programming mistakes. */
export const runtimeErrorNames = ['TypeError', 'RangeError', 'ReferenceError'] as const;

const runtimeErrorPrototypes: readonly unknown[] = runtimeErrorNames.map(
  (name) => globalThis[name].prototype,
);
const constructedByCode = new WeakSet<object>();

/** Wraps an error constructor to track the errors that code creates. `trap.ts` installs it. */
export function trackedErrorConstructor(
  name: (typeof runtimeErrorNames)[number],
): ErrorConstructor {
  const remember = (error: object): object => {
    constructedByCode.add(error);
    return error;
  };
  return new Proxy<ErrorConstructor>(globalThis[name], {
    construct: (target, input, newTarget) =>
      remember(Reflect.construct(target, input, newTarget) as object),
    apply: (target, _, input) => remember(Reflect.apply(target, undefined, input) as object),
  });
}

/** Whether an error indicates a programming mistake. That includes errors from `trap.ts`. */
export function isRuntimeError(error: unknown): error is Error {
  if (error instanceof AssertionError) return true;
  if (!(error instanceof Error) || constructedByCode.has(error)) return false;
  return runtimeErrorPrototypes.includes(Object.getPrototypeOf(error));
}
