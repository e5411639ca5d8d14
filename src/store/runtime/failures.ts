/** Classifies errors by what a retry can achieve. */
import { type ErrorCode, QuorateError } from '../../base/errors.ts';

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
  'native-store-required',
  'malformed-message',
  'subscriber-behind',
]);

/** The failure passes by itself or on another member, so every call retries it until its timeout. */
export function isTransient(error: unknown): boolean {
  return error instanceof QuorateError && transient.has(error.code);
}

/** The request itself is at fault. Other errors, such as a full store, can end with an operator's help. */
export function isRejection(error: unknown): boolean {
  return !(error instanceof QuorateError) || rejections.has(error.code);
}

export function hasCode(error: unknown, code: ErrorCode): error is QuorateError {
  return error instanceof QuorateError && error.code === code;
}

export function mayBeApplied(error: unknown): boolean {
  return error instanceof QuorateError && error.maybeApplied;
}

/** The same error, with `maybeApplied` describing the whole call instead of its last attempt. */
export function withOutcome(error: unknown, maybeApplied: boolean): unknown {
  if (!(error instanceof QuorateError) || error.maybeApplied === maybeApplied) return error;
  const { code, message, details, cause } = error;
  return new QuorateError(code, message, { maybeApplied, details, cause });
}

/** The message and stack of anything thrown, cut to a size that can always be stored. */
export function describeError(thrown: unknown): { error: string; stack: string | undefined } {
  const { message, stack } = Object(thrown) as { message?: unknown; stack?: unknown };
  const printable =
    thrown === null || typeof thrown !== 'object' || typeof thrown.toString === 'function';
  const error =
    typeof message === 'string' ? message : printable ? String(thrown) : 'an object was thrown';
  return {
    error: error.slice(0, 4_000),
    stack: typeof stack === 'string' ? stack.slice(0, 8_000) : undefined,
  };
}
