/**
 * gRPC statuses: one of seventeen codes, and a message. Internally, a failed call is a
 * {@link QuorateError} with code `rpc-failed` and the status in its details.
 *
 * Source: grpc/grpc, doc/statuscodes.md and doc/PROTOCOL-HTTP2.md ("HTTP2 Status Code to gRPC").
 */
import { QuorateError } from '../base/errors.ts';
import type { Metadata } from './metadata.ts';

/** The status codes, by their names in the gRPC specification. */
export const statusCodes = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  'invalid-argument': 3,
  'deadline-exceeded': 4,
  'not-found': 5,
  'already-exists': 6,
  'permission-denied': 7,
  'resource-exhausted': 8,
  'failed-precondition': 9,
  aborted: 10,
  'out-of-range': 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  'data-loss': 15,
  unauthenticated: 16,
} as const;

/** A code's name. */
export type StatusName = keyof typeof statusCodes;

/** The outcome of a call. */
export interface Status {
  /** 0 … 16. Higher codes are passed through unchanged. */
  readonly code: number;
  readonly message: string;
  /** Trailing metadata. */
  readonly metadata?: Metadata;
}

export const okStatus: Status = { code: statusCodes.ok, message: '' };

/** Creates a status from a code name. */
export function statusOf(name: StatusName, message: string): Status {
  return { code: statusCodes[name], message };
}

/** Creates the error for a failed call. `unavailable` is retryable. */
export function rpcError(status: Status, fields: { readonly cause?: unknown } = {}): QuorateError {
  return new QuorateError(
    status.code === statusCodes.unavailable ? 'rpc-unavailable' : 'rpc-failed',
    status.message,
    { ...fields, details: { status } },
  );
}

/** The status that an error made by {@link rpcError} carries. */
export function statusFrom(error: unknown): Status | undefined {
  if (!(error instanceof QuorateError)) return undefined;
  if (error.code !== 'rpc-failed' && error.code !== 'rpc-unavailable') return undefined;
  return error.details.status as Status;
}

/** Maps an HTTP status to a gRPC status, for a response that has none. */
export function statusOfHttp(http: number): Status {
  const message = `the server responded with HTTP status ${http} and no gRPC status`;
  switch (http) {
    case 400:
      return statusOf('internal', message);
    case 401:
      return statusOf('unauthenticated', message);
    case 403:
      return statusOf('permission-denied', message);
    case 404:
      return statusOf('unimplemented', message);
    case 429:
    case 502:
    case 503:
    case 504:
      return statusOf('unavailable', message);
    default:
      return statusOf('unknown', message);
  }
}
