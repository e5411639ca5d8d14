/**
 * Assertions check safety invariants and stay enabled in production: a member with inconsistent
 * state must stop before it persists or sends anything else. Operational errors (bad input, a full
 * disk, no leader) are {@link file://./errors.ts coded errors} instead.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/**
 * Throws an {@link AssertionError} with `message` unless `condition` holds.
 *
 *
 * @param message pass a function if it includes values: formatting costs more than the check, so it
 * is deferred until the assertion fails
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionError(typeof message === 'string' ? message : message());
}
