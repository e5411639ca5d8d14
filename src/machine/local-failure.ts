/**
 * Remembers a failure in our own code that other replicas do not share, such as a lack of memory.
 * It must never become a command's replicated outcome. Throwing is not enough for that, because the
 * command may catch the exception or rethrow it as its own.
 */

let noted: { readonly error: unknown } | undefined;

/** Records a failure, and returns it for the caller to throw. */
export function localFailure(error: unknown): unknown {
  noted ??= { error };
  return error;
}

/**
 * Like {@link localFailure}, but records only memory or stack exhaustion. For code that also runs a
 * value's getters, whose errors are the application's.
 */
export function notingExhaustion(error: unknown): unknown {
  const isExhaustion =
    error instanceof RangeError && /allocation failed|call stack/i.test(error.message);
  return isExhaustion ? localFailure(error) : error;
}

/**
 * Call it before applying each log entry: an earlier failure, in a query or another machine, does
 * not concern that entry.
 */
export function forgetLocalFailure(): void {
  noted = undefined;
}

/** Throws the recorded failure, if any, which stops the member. */
export function throwLocalFailure(): void {
  if (noted !== undefined) throw noted.error;
}
