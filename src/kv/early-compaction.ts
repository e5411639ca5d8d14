/**
 * Decides when history is dropped ahead of its retention, so that churn does not fill the store.
 */

/** At this fraction of the quota, the older half of the history is compacted. */
const HALF_FROM = 0.8;
/** At this fraction of the quota, all history is compacted. */
const ALL_FROM = 0.9;
/** The minimum time between early compactions, which lets one show in the store's size. */
const EVERY_MS = 1_000;
const WARN_EVERY_MS = 60_000;

export class EarlyCompaction {
  #nextMs = Number.NEGATIVE_INFINITY;
  #nextWarningMs = Number.NEGATIVE_INFINITY;

  /**
   * The revision to compact to now, if any.
   * @param usage the fraction of the quota that is in use
   */
  target(
    history: { readonly revision: number; readonly compactRevision: number },
    { usage, nowMs }: { readonly usage: number; readonly nowMs: number },
  ): number | undefined {
    const { revision, compactRevision } = history;
    if (usage < HALF_FROM || nowMs < this.#nextMs || revision <= compactRevision) return undefined;
    this.#nextMs = nowMs + EVERY_MS;
    return usage >= ALL_FROM ? revision : Math.ceil((compactRevision + revision) / 2);
  }

  /** Whether to warn about a compaction that has just been committed. */
  shouldWarn(nowMs: number): boolean {
    if (nowMs < this.#nextWarningMs) return false;
    this.#nextWarningMs = nowMs + WARN_EVERY_MS;
    return true;
  }
}
