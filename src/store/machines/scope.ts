/** What the state's tables know about the command or query that is running. */
import type { QuorateError } from '../../base/errors.ts';
import type { Batch } from './batch.ts';
import type { Copy } from './copy.ts';
import type { ReadSet } from './read-set.ts';
import type { Slips } from './slips.ts';

/** One run of a command or query. */
export interface Scope {
  readonly copy: Copy;
  /** Undefined in a query. */
  readonly batch: Batch | undefined;
  /** Undefined in a query that is not live. */
  readonly reads: Pick<ReadSet, 'read'> | undefined;
  readonly slips: Slips;
  /** Set if the state could not be read, or a rule was broken. The call then fails, even if its handler catches the error. */
  fault: QuorateError | undefined;
  /** One check for each copy that a command has read. It throws if a change to that would be lost. */
  checks?: (() => void)[];
  /** In a run that is sampled: for each object that it has stored, the check of its latest `set()`. */
  readonly setChecks?: Map<object, () => void> | undefined;
}

/** Returns the error, for the caller to throw. */
export function fault(scope: Scope, error: QuorateError): QuorateError {
  scope.fault = error;
  return error;
}

/** Fails the run of a strict machine, and otherwise warns. */
export function slip(scope: Scope, error: QuorateError): void {
  if (scope.slips.isStrict) throw fault(scope, error);
  scope.slips.tolerate(error);
}
