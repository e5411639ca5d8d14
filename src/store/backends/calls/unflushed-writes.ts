/**
 * Knows which of a store's acknowledged writes `flush()` has covered, and which a restore may have
 * dropped. Each restore raises the revision by far more than a store can use between two.
 */
import { revisionsPerRestore } from '../../../member/backup/restore-bumps.ts';

export function spansRestore(revision: number, other: number): boolean {
  return Math.abs(other - revision) >= revisionsPerRestore / 2;
}

export class UnflushedWrites {
  #count = 0;
  #revision = 0;
  /** The batches up to this number are in the bucket, unless they were lost before the upload. */
  #flushed = 0;
  /** The latest batch that was not flushed when its cluster was replaced. */
  #lost = 0;
  /** The batches up to this number are flushed, or their loss is dealt with. */
  #settled = 0;
  /** Set from the report of a loss until the store writes again. */
  #reported: number | undefined;

  /** The number of acknowledged batches. */
  get count(): number {
    return this.#count;
  }

  acknowledged(revision: number): void {
    this.#observe(revision);
    this.#count++;
    this.#settled = Math.max(this.#settled, this.#reported ?? 0);
    this.#reported = undefined;
  }

  /** Notes an upload that began at the {@link count} `upTo`, with a revision that was read after it. */
  uploaded(upTo: number, revision: number): void {
    this.#observe(revision);
    this.#flushed = Math.max(this.#flushed, upTo);
  }

  /**
   * Call it before a flush starts, and the result after its upload. That returns whether writes may be
   * lost. Callers cannot be told apart, so a loss counts as dealt with at the first write after its report.
   */
  begin(): () => boolean {
    const after = this.#settled;
    const upTo = this.#count;
    return () => {
      const lost = Math.min(this.#lost, upTo);
      if (lost > after) this.#reported = Math.max(lost, this.#reported ?? 0);
      else this.#settled = Math.max(this.#settled, upTo);
      return lost > after;
    };
  }

  /** A response of the replaced cluster may arrive after one of the new cluster. */
  #observe(revision: number): void {
    if (spansRestore(this.#revision, revision) && this.#count > this.#flushed)
      this.#lost = this.#count;
    this.#revision = revision;
  }
}
