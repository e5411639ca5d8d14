/**
 * Knows which of a store's acknowledged writes `flush()` has covered, and which a restore may have
 * dropped. Each restore raises the revision by far more than a store can use between two.
 */
import { revisionsPerRestore } from '../../kv/restore-gap.ts';

export class UnflushedWrites {
  /** The number of acknowledged batches. */
  #count = 0;
  #revision = 0;
  /** The batches up to this number were acknowledged by a cluster that has been replaced. */
  #replaced = 0;
  /** The batches up to this number are flushed, or their loss has been dealt with. */
  #settled = 0;
  /** Set from the report of a loss until the store writes again. */
  #reported: number | undefined;

  acknowledged(revision: number): void {
    this.#observe(revision);
    this.#count++;
    this.#settled = Math.max(this.#settled, this.#reported ?? 0);
    this.#reported = undefined;
  }

  /**
   * Call it before a flush starts. Call the result after it, with a revision that was read then. That
   * returns whether writes may be lost. A loss counts as dealt with at the first write after its report.
   */
  begin(): (revision: number) => boolean {
    const after = this.#settled;
    const upTo = this.#count;
    return (revision) => {
      this.#observe(revision);
      const lost = Math.min(this.#replaced, upTo);
      if (lost > after) this.#reported = Math.max(lost, this.#reported ?? 0);
      else this.#settled = Math.max(this.#settled, upTo);
      return lost > after;
    };
  }

  #observe(revision: number): void {
    if (revision - this.#revision >= revisionsPerRestore / 2) this.#replaced = this.#count;
    this.#revision = Math.max(this.#revision, revision);
  }
}
