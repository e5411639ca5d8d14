/** Invariant violations reported by checkers. The first one ends the run. */

/** One broken rule. */
export interface Finding {
  /** A stable name of the rule, by which a replay is told to have failed alike. */
  readonly rule: string;
  readonly message: string;
}

/** Findings are kept in the order in which they came; more are of no use. */
const findingsMax = 20;

/** Where checkers report. */
export class Findings {
  readonly all: Finding[] = [];
  readonly #told: (headline: string) => void;

  /** @param told the first line of each message; what follows are details */
  constructor(told: (headline: string) => void = () => {}) {
    this.#told = told;
  }

  get any(): boolean {
    return this.all.length > 0;
  }

  report(rule: string, message: string): void {
    if (this.all.length >= findingsMax) return;
    this.all.push({ rule, message });
    this.#told(message.replace(/\n.*/s, ''));
  }
}
