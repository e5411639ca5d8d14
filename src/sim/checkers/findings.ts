/** Invariant violations reported by checkers. The first one ends the run. */

/** An invariant violation. */
export interface Finding {
  /** The invariant's stable name, used to check that a replay fails in the same way. */
  readonly rule: string;
  readonly message: string;
}

/** Only the first findings are useful, so later ones are dropped. */
const findingsMax = 20;

/** Collects the findings of all checkers. */
export class Findings {
  readonly all: Finding[] = [];
  readonly #onHeadline: (headline: string) => void;

  /** @param onHeadline receives the first line of each message, without the details */
  constructor(onHeadline: (headline: string) => void = () => {}) {
    this.#onHeadline = onHeadline;
  }

  get any(): boolean {
    return this.all.length > 0;
  }

  report(rule: string, message: string): void {
    if (this.all.length >= findingsMax) return;
    this.all.push({ rule, message });
    this.#onHeadline(message.replace(/\n.*/s, ''));
  }
}
