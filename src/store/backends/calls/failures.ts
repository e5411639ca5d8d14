/** Classifies errors by what a retry can achieve. */
import { type ErrorCode, errorMark, QuorateError } from '../../../base/errors.ts';
import { isQuorateError } from '../../../base/has-code.ts';
import { withoutCredentials } from '../../../base/quoting.ts';

export { hasCode, isQuorateError } from '../../../base/has-code.ts';

const transient: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'no-leader',
  'leader-changed',
  'not-leader',
  'leadership-lost',
  'transferring',
  'request-timed-out',
  'request-timed-out-leader-failure',
  'request-timed-out-connection-lost',
  'request-timed-out-apply-slow',
  'request-canceled',
  'learner-unsupported',
  'server-stopped',
  'unhealthy-cluster',
  'too-many-requests',
  'too-many-calls',
  'timeout',
  'rpc-unavailable',
  'connection-lost',
  'unreachable',
  'over-quota',
  'connection-refused',
  'connection-reset',
  'connection-timeout',
  'host-unreachable',
  'name-not-resolved',
  'socket-failed',
  'invalid-auth-token',
  'auth-revision-old',
]);

const rejections: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'lock-lost',
  'request-too-large',
  'message-too-large',
  'too-many-operations',
  'access-denied',
  'reserved-key',
  'step-limit',
  'item-exists',
  'tenant-full',
  'native-store-required',
  'malformed-message',
  'subscriber-behind',
]);

/** The `cause` of an error. Calls no getter, and never throws. */
export function ownCauseOf(error: unknown): unknown {
  try {
    if (!(error instanceof Error)) return undefined;
    return Object.getOwnPropertyDescriptor(error, 'cause')?.value;
  } catch {
    return undefined;
  }
}

/**
 * Whether the failure resolves by itself or on another member. Calls retry these until their
 * timeout.
 */
export function isTransient(error: unknown): boolean {
  return isQuorateError(error) && transient.has(error.code);
}

/**
 * Whether the request itself is at fault. An operator can resolve other errors, such as a full
 * store.
 */
export function isRejection(error: unknown): boolean {
  return !isQuorateError(error) || rejections.has(error.code);
}

export function mayBeApplied(error: unknown): boolean {
  return isQuorateError(error) && error.maybeApplied;
}

/** The same error, with `maybeApplied` describing the whole call instead of its last attempt. */
export function withOutcome(error: unknown, maybeApplied: boolean): unknown {
  if (!isQuorateError(error) || error.maybeApplied === maybeApplied) return error;
  const { code, message, details, cause } = error;
  return new QuorateError(code, message, { maybeApplied, details, cause });
}

/** Rethrows the error of a call whose earlier writes have applied. */
export function throwAsApplied(error: unknown): never {
  throw withOutcome(error, true);
}

/**
 * The error of a call that has run the caller's callback, which may have written. An error of one of the
 * callback's own calls says nothing about its earlier ones. It is copied, because other calls may share it.
 */
export function afterCallback(error: unknown): unknown {
  if (!isQuorateError(error) || error.maybeApplied) return error;
  // A copy of the application's own subclass would no longer be one.
  if (!Object.hasOwn(Object.getPrototypeOf(error) ?? {}, errorMark)) {
    Reflect.set(error, 'maybeApplied', true);
    return error;
  }
  const { code, message, stack, cause = error } = error;
  const copy = new QuorateError(code, message, { cause });
  return Object.assign(copy, error, { stack, maybeApplied: true });
}

/** The message and stack of anything thrown, without credentials, and cut to a size that can always be stored. */
export function describeError(thrown: unknown): { error: string; stack: string | undefined } {
  try {
    return readError(thrown);
  } catch {
    // A getter or `toString` threw. The failure must still be recorded.
    return { error: unprintable, stack: undefined };
  }
}

const unprintable = 'an object was thrown';

function readError(thrown: unknown): { error: string; stack: string | undefined } {
  const { message, stack } = Object(thrown) as { message?: unknown; stack?: unknown };
  const printable =
    thrown === null || typeof thrown !== 'object' || typeof thrown.toString === 'function';
  const error = typeof message === 'string' ? message : printable ? String(thrown) : unprintable;
  return {
    error: withoutCredentials(error).slice(0, 4_000),
    stack: typeof stack === 'string' ? withoutCredentials(stack).slice(0, 8_000) : undefined,
  };
}
