/** The totals of many runs, over all seeds and processes. */
import type { RunResult } from './run.ts';

/** A name and its count. */
type Count = readonly [what: string, count: number];

/** The statistics of one run, which worker processes report as JSON. */
export interface RunNumbers {
  readonly seed: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly realMs: number;
  readonly operations: { readonly done: number; readonly failed: number; readonly unknown: number };
  /** The total of responses checked for order, and results and entries compared across replicas. */
  readonly checked: number;
  readonly faults: readonly Count[];
  readonly refusals: readonly Count[];
}

/** The statistics of a run that took `realMs`. */
export function numbersOf(result: RunResult, realMs: number): RunNumbers {
  const { operations, compared, entriesChecked } = result;
  return {
    seed: result.plan.seed,
    events: result.events,
    virtualMs: result.virtualMs,
    realMs,
    operations,
    checked: operations.placed + compared + entriesChecked,
    faults: [...result.faults],
    refusals: [...result.refusals],
  };
}

export class Tally {
  seeds = 0;
  failures = 0;
  events = 0;
  virtualMs = 0;
  realMs = 0;
  checked = 0;
  readonly operations = { done: 0, failed: 0, unknown: 0 };
  readonly faults = new Map<string, number>();
  /** The number of rejected client steps, by error code. */
  readonly refusals = new Map<string, number>();
  slowest: RunNumbers | undefined;

  add(run: RunNumbers): void {
    this.seeds++;
    this.events += run.events;
    this.virtualMs += run.virtualMs;
    this.realMs += run.realMs;
    this.checked += run.checked;
    this.operations.done += run.operations.done;
    this.operations.failed += run.operations.failed;
    this.operations.unknown += run.operations.unknown;
    add(this.faults, run.faults);
    add(this.refusals, run.refusals);
    if (run.realMs > (this.slowest?.realMs ?? 0)) this.slowest = run;
  }

  /** Counts a failed run without statistics: it hung, or its process died. */
  lost(): void {
    this.seeds++;
    this.failures++;
  }

  /** One line, for a terminal. */
  line(): string {
    const total = [...this.faults.values()].reduce((sum, count) => sum + count, 0);
    return `${this.seeds} seeds, ${this.events} events, ${total} faults, ${this.operations.done} operations, ${this.failures} failed`;
  }

  /** All totals, in machine-readable form. */
  facts(): Readonly<Record<string, unknown>> {
    const { seeds, failures, events, virtualMs, realMs, checked, operations, slowest } = this;
    const faults = Object.fromEntries(this.faults);
    const numbers = { seeds, failures, events, virtualMs, realMs, checked, operations, faults };
    return { ...numbers, slowest: slowest?.seed };
  }

  /** The final summary. Its last line is `N passed, N failed`. */
  summary(): string {
    const { operations, slowest, realMs } = this;
    const kinds = [...this.faults].sort((a, b) => b[1] - a[1]);
    const seconds = Math.max(0.001, realMs / 1000);
    return [
      `seeds      ${this.seeds}`,
      `events     ${this.events}, ${Math.round(this.events / seconds)} per second per process`,
      `time       ${(this.virtualMs / 1000).toFixed(0)} virtual seconds in ` +
        `${seconds.toFixed(0)} s of process time, ` +
        `${(this.virtualMs / 1000 / seconds).toFixed(1)} per second`,
      `operations ${operations.done} completed, ${operations.failed} rejected, ${operations.unknown} of unknown outcome`,
      `checked    ${this.checked} responses and entries`,
      `faults     ${kinds.map(([kind, count]) => `${kind} ${count}`).join(', ')}`,
      `slowest    ${slowest === undefined ? 'none' : `seed ${slowest.seed}, ${(slowest.realMs / 1000).toFixed(1)} s for ${(slowest.virtualMs / 1000).toFixed(0)} virtual seconds`}`,
      `${this.seeds - this.failures} passed, ${this.failures} failed`,
    ].join('\n');
  }
}

function add(to: Map<string, number>, counts: readonly Count[]): void {
  for (const [what, count] of counts) to.set(what, (to.get(what) ?? 0) + count);
}
