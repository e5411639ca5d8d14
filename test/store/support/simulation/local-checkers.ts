/** The promises of the local calls, checked against what a simulated service observed. */
import type { LimitAnswer } from '../../../../src/store.ts';

export const limits = { points: 40, slack: 4, perMs: 4_000, waitMs: 250 };
export const costMax = 3;
export const staleMs = 5_000;
/** Covers the drift of simulated clocks, and the length of their turns. */
const toleranceMs = 50;

interface Window {
  readonly whenLate: string;
  readonly processes: Set<object>;
  readonly firstMs: number;
  lastMs: number;
  admitted: number;
  smallestDenied: number;
}

interface Period {
  readonly fromMs: number;
  untilMs: number;
  readonly losesData: boolean;
}

export class LocalCheckers {
  /** The first violation of each promise. */
  readonly broken = new Map<string, string>();
  readonly #now: () => number;
  readonly #faults: Period[] = [];
  readonly #windows = new Map<string, Window>();
  /** By subject, when each version was known to be out of date. */
  readonly #outdated = new Map<string, number[]>();

  constructor(now: () => number) {
    this.#now = now;
  }

  check(promise: string, holds: boolean, facts: unknown): void {
    if (!holds && !this.broken.has(promise))
      this.broken.set(promise, `at ${Math.round(this.#now())} ms: ${JSON.stringify(facts)}`);
  }

  async during(losesData: boolean, fault: () => Promise<void>): Promise<void> {
    const period = { fromMs: this.#now(), untilMs: Number.POSITIVE_INFINITY, losesData };
    this.#faults.push(period);
    await fault();
    period.untilMs = this.#now();
  }

  /** Whether a write from that time may have been lost. */
  mayHaveLost(sinceMs: number): boolean {
    return this.#faultsIn(sinceMs, this.#now()).some(({ losesData }) => losesData);
  }

  waited(promise: string, startMs: number, limitMs: number): void {
    const tookMs = this.#now() - startMs;
    this.check(promise, tookMs <= limitMs + toleranceMs, { tookMs });
  }

  took(process: object, whenLate: string, cost: number, { allowed, resetAt }: LimitAnswer): void {
    const id = `${whenLate} ${resetAt.getTime()}`;
    const window = this.#windows.get(id) ?? {
      whenLate,
      processes: new Set(),
      firstMs: this.#now(),
      lastMs: 0,
      admitted: 0,
      smallestDenied: Number.POSITIVE_INFINITY,
    };
    this.#windows.set(id, window);
    window.lastMs = this.#now();
    window.processes.add(process);
    if (allowed) window.admitted += cost;
    else window.smallestDenied = Math.min(window.smallestDenied, cost);
  }

  checkWindows(): void {
    const { points, slack } = limits;
    for (const window of this.#windows.values()) {
      const { processes, admitted } = window;
      const faults = this.#faultsIn(window.firstMs, window.lastMs);
      const isWeak = faults.some(({ losesData }) => losesData || window.whenLate === 'allow');
      const extra = isWeak ? points : Math.max(slack, costMax);
      this.check('limiter bound', admitted <= points + (processes.size - 1) * extra, window);
      if (faults.length === 0)
        this.check('no early denial', admitted + window.smallestDenied > points, window);
    }
  }

  /** The store has acknowledged that all versions below this one are out of date. */
  replaced(subject: string, version: number): void {
    const times = this.#outdated.get(subject) ?? [];
    while (times.length < version) times.push(this.#now());
    this.#outdated.set(subject, times);
  }

  read(promise: string, subject: string, version: number, startMs: number): void {
    const ageMs = startMs - (this.#outdated.get(subject)?.[version] ?? startMs);
    this.check(promise, ageMs <= staleMs + toleranceMs, { subject, version, ageMs });
  }

  /** Checks one subscription, whose publishers number their messages. */
  subscription() {
    const last = new Map<number, { sequence: number; gaps: number }>();
    let gaps = 0;
    return {
      last,
      onGap: () => gaps++,
      received: (publisher: number, sequence: number): void => {
        const before = last.get(publisher);
        last.set(publisher, { sequence, gaps });
        if (before === undefined) return;
        const facts = { publisher, sequence, before };
        this.check('once and in order', sequence > before.sequence, facts);
        this.check(
          'gaps are reported',
          sequence <= before.sequence + 1 || gaps > before.gaps,
          facts,
        );
      },
    };
  }

  #faultsIn(fromMs: number, untilMs: number): Period[] {
    return this.#faults.filter((fault) => fault.fromMs <= untilMs && fault.untilMs >= fromMs);
  }
}
