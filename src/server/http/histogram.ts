/** A Prometheus histogram of durations, formatted only when scraped. */

export class Histogram {
  readonly #boundsMs: readonly number[];
  readonly #counts: Float64Array;
  #sumMs = 0;

  /** @param boundsMs the buckets' upper bounds, ascending */
  constructor(boundsMs: readonly number[]) {
    this.#boundsMs = boundsMs;
    this.#counts = new Float64Array(boundsMs.length + 1);
  }

  /** Creates a histogram with exponential buckets, each twice the previous one. */
  static doubling(firstMs: number, count: number): Histogram {
    return new Histogram(Array.from({ length: count }, (_, power) => firstMs * 2 ** power));
  }

  add(tookMs: number): void {
    let at = 0;
    while (at < this.#boundsMs.length && tookMs > this.#boundsMs[at]!) at++;
    this.#counts[at]!++;
    this.#sumMs += tookMs;
  }

  /** @param labels comma-separated `name="value"` pairs; may be empty */
  lines(name: string, labels = ''): string[] {
    const of = labels === '' ? '' : `{${labels}}`;
    const before = labels === '' ? '' : `${labels},`;
    const lines: string[] = [];
    let count = 0;
    for (const [at, each] of this.#counts.entries()) {
      count += each;
      const bound = this.#boundsMs[at];
      // Rounds away floating-point noise.
      const le = bound === undefined ? '+Inf' : String(Number((bound / 1_000).toPrecision(12)));
      lines.push(`${name}_bucket{${before}le="${le}"} ${count}`);
    }
    lines.push(`${name}_sum${of} ${this.#sumMs / 1_000}`, `${name}_count${of} ${count}`);
    return lines;
  }
}

/** The `HELP` and `TYPE` lines of a metric. */
export function headLines(
  name: string,
  kind: 'counter' | 'gauge' | 'histogram',
  help: string,
): string[] {
  return [`# HELP ${name} ${help}`, `# TYPE ${name} ${kind}`];
}
