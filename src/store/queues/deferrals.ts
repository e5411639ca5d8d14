/** Since when a worker has been putting each run back, while the cluster cannot store that yet. */

const rememberedMax = 10_000;
/** A run that has not come back for this long was taken by newer code, or its queue was paused. */
const rememberedMs = 3_600_000;

export class Deferrals {
  /** By id, in the order of `lastMs`. */
  readonly #runs = new Map<
    string,
    { readonly at: number; readonly sinceMs: number; readonly lastMs: number }
  >();

  get size(): number {
    return this.#runs.size;
  }

  /** Returns how long the run has waited. @param at the `order` of its latest outcome */
  note(id: string, at: number, nowMs: number): number {
    for (const [each, { lastMs }] of this.#runs) {
      if (nowMs - lastMs < rememberedMs) break;
      this.#runs.delete(each);
    }
    const known = this.#runs.get(id);
    this.#runs.delete(id);
    // Evicting would restart every backoff in turn, so further runs get the longest one.
    if (this.#runs.size >= rememberedMax) return rememberedMs;
    const sinceMs = known?.at === at ? known.sinceMs : nowMs;
    this.#runs.set(id, { at, sinceMs, lastMs: nowMs });
    return nowMs - sinceMs;
  }

  delete(id: string): void {
    this.#runs.delete(id);
  }
}
