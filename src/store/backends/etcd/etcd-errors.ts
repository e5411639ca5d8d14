/** Converts failed etcd calls to the key-value service's error codes. */
import { type ErrorCode, QuorateError } from '../../../base/errors.ts';
import { codeOfText } from '../../../etcd/errors.ts';
import { type Status, statusCodes, statusFrom } from '../../../grpc/status.ts';

/** Statuses after which the request may have been applied, or may still be. */
const unsure: ReadonlySet<number> = new Set([
  ...[statusCodes.cancelled, statusCodes.unknown, statusCodes['deadline-exceeded']],
  ...[statusCodes.internal, statusCodes.unavailable, statusCodes.aborted],
]);

const codes: Readonly<Record<number, ErrorCode>> = {
  [statusCodes.cancelled]: 'request-canceled',
  [statusCodes['deadline-exceeded']]: 'timeout',
  [statusCodes.unimplemented]: 'native-store-required',
  [statusCodes['resource-exhausted']]: 'request-too-large',
  [statusCodes.unavailable]: 'rpc-unavailable',
  [statusCodes.unauthenticated]: 'invalid-auth-token',
};

/** Errors that etcd passes on without a gRPC status of their own. */
const internalTexts = new Map<string, ErrorCode>([
  ['auth: revision in header is old', 'auth-revision-old'],
  ['raft proposal dropped', 'rpc-unavailable'],
  ['raft: stopped', 'server-stopped'],
  ['context canceled', 'request-canceled'],
  ['context deadline exceeded', 'timeout'],
]);

const staleToken = new Set<ErrorCode>([
  'invalid-auth-token',
  'auth-revision-old',
  'user-name-empty',
]);

/** The request was rejected, and may succeed after a new login. */
export function isStaleToken(error: unknown): boolean {
  return error instanceof QuorateError && staleToken.has(error.code);
}

/** Converts a gRPC status, or an error that carries one. Returns other values unchanged. */
export function codedError(ended: Status): QuorateError;
export function codedError(ended: unknown): unknown;
export function codedError(ended: unknown): unknown {
  const isStatus = typeof ended === 'object' && ended !== null && !(ended instanceof Error);
  const status = isStatus ? (ended as Status) : statusFrom(ended);
  if (status === undefined) return ended;
  const code =
    codeOfText(status.message) ??
    internalTexts.get(status.message) ??
    codes[status.code] ??
    'rpc-failed';
  const text = status.message === '' ? `the call ended with status ${status.code}` : status.message;
  return new QuorateError(code, text, {
    maybeApplied: unsure.has(status.code),
    details: { status },
  });
}
