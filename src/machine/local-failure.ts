/**
 * Remembers a failure in our own code that other replicas do not share, such as a lack of memory. A
 * command may catch it or pass it on, so the exception alone cannot keep it from becoming an outcome.
 */

let noted: { readonly error: unknown } | undefined;

/** Records a failure, and returns it for the caller to throw. */
export function localFailure(error: unknown): unknown {
  noted ??= { error };
  return error;
}

/** For code that also runs a value's getters: records only memory or stack exhaustion. */
export function notingExhaustion(error: unknown): unknown {
  const isExhaustion =
    error instanceof RangeError && /allocation failed|call stack/i.test(error.message);
  return isExhaustion ? localFailure(error) : error;
}

/** Call it before each entry: a failure in a query or another machine does not concern it. */
export function forgetLocalFailure(): void {
  noted = undefined;
}

/** Throws the recorded failure, if any, which stops the member. */
export function throwLocalFailure(): void {
  if (noted !== undefined) throw noted.error;
}
