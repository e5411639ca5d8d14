/** What the state's tables know about the command or query that is running. */
import type { QuorateError } from '../../base/errors.ts';
import type { RunChecks } from '../../machine/run-checks.ts';
import type { Batch } from './batch.ts';
import type { Copy } from './copy.ts';
import type { Shape } from './layout.ts';
import type { ReadSet } from './read-set.ts';

/** One run of a command or query. */
export interface Scope {
  readonly copy: Copy;
  /** Undefined in a query. */
  readonly batch: Batch | undefined;
  /** Undefined in a query that is not live. */
  readonly reads: Pick<ReadSet, 'read'> | undefined;
  readonly checks: RunChecks;
  /** The machine's record, with what the running definition and the run have added. */
  shape: Shape;
}

/** Fails the call, even if its handler catches the error. Returns the error, for the caller to throw. */
export function fault({ checks }: Scope, error: QuorateError): QuorateError {
  checks.fault = error;
  return error;
}
