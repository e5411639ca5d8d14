/**
 * Lifeguard's local health (section IV-A of the paper): a member is probably slow itself if its
 * probes fail without nacks from the indirect probers, or if it has to refute a suspicion. It then
 * gives others more time before suspecting them.
 *
 * Invariant: 0 ≤ score < max; 0 means healthy.
 */
export class Awareness {
  readonly #scoreMax: number;
  #score = 0;

  /** @param max The number of possible scores. 1 disables local health. */
  constructor(max: number) {
    this.#scoreMax = max - 1;
  }

  get score(): number {
    return this.#score;
  }

  /** Raises the score on evidence that we are slow (positive delta), or lowers it (negative). */
  adjust(delta: number): void {
    this.#score = Math.min(this.#scoreMax, Math.max(0, this.#score + delta));
  }

  /** Scales the timeout of a healthy member by the current health score. */
  scaled(durationMs: number): number {
    return durationMs * (this.#score + 1);
  }
}
