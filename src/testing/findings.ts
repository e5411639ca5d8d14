/** Why a run has failed. The first finding ends it. */
import { brief } from '../platform/virtual/source-line.ts';
import type { StoreFailureReport } from './options.ts';

export interface Finding extends Pick<StoreFailureReport, 'rule' | 'message'> {
  readonly cause?: unknown;
}

export class Findings {
  first: Finding | undefined;

  report(rule: Finding['rule'], message: string): void {
    this.first ??= { rule, message };
  }

  threw(rule: Finding['rule'], what: string, cause: unknown): void {
    const text = Error.isError(cause) ? `${cause.name}: ${cause.message}` : brief(cause);
    this.first ??= { rule, message: `${what}: ${text}`, cause };
  }
}
