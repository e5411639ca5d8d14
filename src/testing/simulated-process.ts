/** What an instance and the outside world have in common: an async context on the run's clock. */
import type { SeededRandom } from '../base/seeded-random.ts';
import { type VirtualProcess, virtualProcess } from '../platform/virtual/virtual-process.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Findings } from './findings.ts';
import type { Settling } from './settling.ts';

/** What a fake gets from a callback of an instance that has died, as a database sees its connection close. */
export class CallerDied extends Error {}

export interface ProcessHost {
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly findings: Findings;
  readonly settling: Settling;
  readonly cleanups: Cancel[];
  readonly computations: Promise<unknown>[];
}

export class SimulatedProcess implements VirtualProcess {
  readonly name: string;
  readonly clock: Clock;
  readonly random: SeededRandom;
  readonly cleanups: Cancel[];
  readonly computations: Promise<unknown>[];
  readonly #findings: Findings;
  readonly #settling: Settling;

  constructor(name: string, host: ProcessHost) {
    const { clock, random, findings, settling, cleanups, computations } = host;
    this.name = name;
    this.clock = clock;
    this.random = random.fork();
    this.cleanups = cleanups;
    this.computations = computations;
    this.#findings = findings;
    this.#settling = settling;
  }

  enter<Result>(code: () => Result): Result {
    return virtualProcess.run(this, code);
  }

  /** Runs a callback that has no caller to throw to. */
  guard(callback: () => void): void {
    try {
      this.enter(callback);
    } catch (error) {
      this.onUncaught(error);
    }
  }

  setTimer(delayMs: number, callback: () => void): Cancel {
    this.#settling.noteTimer(delayMs);
    return this.clock.after(delayMs, () => this.guard(callback));
  }

  onUncaught(error: unknown): void {
    // A fake need not expect that a listener's process dies.
    if (error instanceof CallerDied) return;
    this.#findings.threw('error', `${this.name} did not handle an error`, error);
  }

  onRealIo(what: string, line: string | undefined): void {
    const text = `${this.name} started real I/O on ${what}${line ? ` at ${line}` : ''}: a simulation cannot wait for it or repeat it, so use a fake, through outside()`;
    this.#findings.report('real-io', text);
  }
}
