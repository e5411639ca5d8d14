/**
 * The virtual-time scheduler. It advances to the next event and runs it, unless its process is dead
 * or paused. All scheduling and randomness originate here, so a run is a function of its seed.
 */
import { crc32c } from '../base/crc32c.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { EventHeap, type EventTicket } from './event-heap.ts';

/** An event's owner. Its events are dropped once it dies, and deferred while it is paused. */
export interface Owner {
  readonly name: string;
  readonly alive: boolean;
  readonly paused: boolean;
  /** Holds an event that became due during a pause until the pause ends. */
  defer(label: string, action: () => void): void;
}

/** An error thrown by simulated code, with the seed, step and time to reproduce it. */
export class SimulationError extends Error {
  override readonly name = 'SimulationError';
  readonly seed: number;
  readonly timeMs: number;
  readonly step: number;
  /** Whether a wait reached its limit of virtual time. */
  readonly timedOut: boolean;

  constructor(
    message: string,
    info: { seed: number; timeMs: number; step: number; cause?: unknown; timedOut?: boolean },
  ) {
    const where = `seed ${info.seed}, step ${info.step}, ${info.timeMs.toFixed(3)} ms`;
    super(`${message} (${where})`, { cause: info.cause });
    this.seed = info.seed;
    this.timeMs = info.timeMs;
    this.step = info.step;
    this.timedOut = info.timedOut ?? false;
  }
}

/** Receives a trace line for every event; see {@link Scheduler.note}. */
export type EventListener = (line: string) => void;

export class Scheduler {
  readonly seed: number;
  /** Virtual milliseconds since the world began. */
  nowMs = 0;
  /** How many events have happened. */
  steps = 0;
  readonly #heap = new EventHeap<Owner>();
  readonly #onEvent: EventListener | undefined;
  readonly #timeBits = new Float64Array(1);
  readonly #timeWords = new Uint32Array(this.#timeBits.buffer);
  #digestA = 0x811c9dc5;
  #digestB = 0x9e3779b9;

  constructor(seed: number, onEvent?: EventListener) {
    this.seed = seed;
    this.#onEvent = onEvent;
  }

  /** A hash of the run's events. Different runs almost certainly have different digests. */
  get digest(): string {
    const word = (value: number): string => (value >>> 0).toString(16).padStart(8, '0');
    return word(this.#digestA) + word(this.#digestB);
  }

  /** The number of pending events. */
  get pending(): number {
    return this.#heap.size;
  }

  /** Returns a generator for `purpose`, whose sequence is independent of all other generators. */
  randomFor(purpose: string): SeededRandom {
    const base = new SeededRandom(this.seed);
    const name = crc32c(new TextEncoder().encode(purpose));
    const high = (base.uint32() ^ name) & 0x1fffff;
    const low = (base.uint32() ^ Math.imul(name, 0x9e3779b1)) >>> 0;
    return new SeededRandom(high * 2 ** 32 + low);
  }

  /** Schedules an event `delayMs` ≥ 0 from now, described in traces by `label`. */
  plan(delayMs: number, owner: Owner | null, label: string, action: () => void): EventTicket {
    return this.#heap.push(this.nowMs + delayMs, owner, label, action);
  }

  cancel(ticket: EventTicket): void {
    this.#heap.cancel(ticket);
  }

  /** When the next event is due, or Infinity if there is none. */
  nextTimeMs(): number {
    return this.#heap.nextTime();
  }

  /** Runs the next event. Returns false if there is none. */
  step(): boolean {
    const heap = this.#heap;
    const action = heap.pop();
    if (action === undefined) return false;
    this.nowMs = heap.time;
    const { owner, label } = heap;
    if (owner !== null) {
      if (!owner.alive) return true;
      if (owner.paused) {
        owner.defer(label, action);
        return true;
      }
    }
    this.steps++;
    this.#timeBits[0] = heap.time;
    this.#mix(this.#timeWords[0]! ^ this.#timeWords[1]!);
    this.#mix(heap.sequence | 0);
    if (this.#onEvent !== undefined) this.#trace(owner, label);
    try {
      action();
    } catch (error) {
      throw this.failure(`${owner?.name ?? 'world'}: ${label}: ${String(error)}`, error);
    }
    return true;
  }

  /**
   * Adds a detail of an event, such as a random draw or a send, to the digest and the trace.
   * `detail` is called only if there is a trace listener.
   */
  note(value: number, detail: () => string): void {
    this.#mix(value | 0);
    this.#onEvent?.(`${this.nowMs.toFixed(6)}   ${detail()}`);
  }

  failure(message: string, cause?: unknown): SimulationError {
    if (cause instanceof SimulationError) return cause;
    return new SimulationError(message, {
      seed: this.seed,
      timeMs: this.nowMs,
      step: this.steps,
      cause,
    });
  }

  /** The error for a wait that reached its limit of virtual time. */
  timeout(message: string): SimulationError {
    const { seed, nowMs: timeMs, steps: step } = this;
    return new SimulationError(message, { seed, timeMs, step, timedOut: true });
  }

  #trace(owner: Owner | null, label: string): void {
    const { sequence } = this.#heap;
    this.#onEvent?.(`${this.nowMs.toFixed(6)} #${sequence} ${owner?.name ?? 'world'} ${label}`);
  }

  #mix(value: number): void {
    this.#digestA = Math.imul(this.#digestA ^ value, 0x01000193);
    this.#digestB = Math.imul(this.#digestB ^ (value + (this.#digestA >>> 15)), 0x85ebca6b);
  }
}
