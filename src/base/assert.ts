/**
 * Assertions check safety invariants and stay enabled in production: a member with inconsistent
 * state must stop before it persists or sends anything else. Operational errors (bad input, a full
 * disk, no leader) are {@link file://./errors.ts coded errors} instead.
 */
export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

/**
 * Throws an {@link AssertionError} saying `message` unless `condition` holds.
 *
 * @param message a function where it names numbers: to make such a text costs more than anything
 *   that is asserted, and it is made only when it is needed
 */
export function assert(condition: boolean, message: string | (() => string)): asserts condition {
  if (!condition) throw new AssertionError(typeof message === 'string' ? message : message());
}

/** Marks a place that the type checker proves cannot be reached, and guards it at run time. */
export function unreachable(value: never, what: string): never {
  throw new AssertionError(`unexpected ${what}: ${JSON.stringify(value)}`);
}
