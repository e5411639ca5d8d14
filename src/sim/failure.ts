/** The error of a failed simulation. */
import type { FailureReport } from './run/trial.ts';

/** Thrown when a run fails. The message has the seed, the fewest faults that cause it, and what happened. */
export class SimulationFailure<
  Report extends { readonly text: string } = FailureReport,
> extends Error {
  override readonly name = 'SimulationFailure';
  declare readonly report: Report;

  constructor(report: Report) {
    super(report.text);
    // Not enumerable, so that printing the error does not dump the HTML page.
    Object.defineProperty(this, 'report', { value: report });
  }
}
