/**
 * A worker's runs that are large, or suspended inside a map. They stay in memory, so that a wake-up costs
 * one outcome and not a replay. It is only a cache: any worker can replay them instead.
 */
import type { StepHost } from './step-host.ts';
import type { StepRunner } from './step-runner.ts';

/** Their total steps and characters of JSON. A small run also holds its handler's variables. */
const totalMax = { steps: 30_000, size: 64 * 2 ** 20 };
const runStepsMin = 100;
/** Only a run that has been idle this long makes room. Otherwise busy runs would evict each other in turn. */
const idleMsMin = 60_000;

interface Kept<Handling> {
  readonly handling: Handling;
  readonly runner: StepRunner;
  readonly sinceMs: number;
  readonly steps: number;
  readonly size: number;
}

export class KeptRuns<Handling> {
  /** By item id, oldest first. */
  readonly #runs = new Map<string, Kept<Handling>>();
  readonly #total = { steps: 0, size: 0 };

  has(id: string): boolean {
    return this.#runs.has(id);
  }

  /** Returns whether memory was short, so that this run or another one must be replayed. */
  add(id: string, runner: StepRunner, handling: Handling): boolean {
    const { count, size } = runner.records;
    const steps = Math.max(count, runStepsMin);
    this.#take(id)?.runner.state.forget();
    const nowMs = runner.link.host.context.core.clock.monotonicMs();
    this.#runs.set(id, { handling, runner, sinceMs: nowMs, steps, size });
    this.#total.steps += steps;
    this.#total.size += size;
    const wanted = this.#runs.size;
    for (const [oldest, { sinceMs }] of this.#runs) {
      if (this.#total.steps <= totalMax.steps && this.#total.size <= totalMax.size) break;
      this.#take(nowMs - sinceMs < idleMsMin ? id : oldest)!.runner.state.forget();
    }
    return this.#runs.size < wanted;
  }

  /**
   * Continues the host's item in memory, unless its history or its handler has moved on otherwise.
   * @param adopt called before the run goes on, and may decline by returning false
   */
  async resume(host: StepHost, adopt: (handling: Handling) => boolean): Promise<boolean> {
    const { runner, handling } = this.#take(host.id)!;
    const { state, link } = runner;
    const earlier = link.host;
    let isResumed = false;
    try {
      if (state.keptEpoch === undefined) return false;
      link.host = host;
      const read = await runner.load(state.keptEpoch);
      isResumed = read !== undefined && state.keptEpoch !== undefined && adopt(handling);
      if (isResumed) runner.reopen(read!);
      return isResumed;
    } finally {
      if (!isResumed) {
        link.host = earlier;
        state.forget();
      }
    }
  }

  clear(): void {
    for (const id of this.#runs.keys()) this.#take(id)!.runner.state.forget();
  }

  #take(id: string): Kept<Handling> | undefined {
    const kept = this.#runs.get(id);
    this.#runs.delete(id);
    this.#total.steps -= kept?.steps ?? 0;
    this.#total.size -= kept?.size ?? 0;
    return kept;
  }
}
