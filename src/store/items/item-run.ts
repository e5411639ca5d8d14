/** The public types of a queue handler's second argument. */

import type { Run } from '../locks/once.ts';
import type { Json, Jsonified, StepResult } from '../values/jsonified.ts';
import type { Writes } from '../writes/write-buffer.ts';

export type { Jsonified, StepResult } from '../values/jsonified.ts';

/** Where a handler or a step streams its output. */
export interface Output<Given = unknown> {
  /**
   * Adds a chunk. It resolves once the chunk is buffered, and waits only if the buffer is full. If the store
   * refuses the chunk later, the attempt fails, and further calls reject.
   * @throws QuorateError `request-too-large` or the format's rejection, after which the attempt may go on;
   *   `output-too-large`, `no-space`, `native-store-required`, `aborted` once the attempt has ended, or the
   *   reason of its signal
   */
  write(value: Given): Promise<void>;
}

/** What the callback of a durable step receives. */
export interface StepRun<GivenChunk = unknown> {
  /** The same on every attempt of this step. Use it as an idempotency key. */
  readonly id: string;
  /** 1 for the step's first attempt. On a plain queue, it is the item's attempt. */
  readonly attempt: number;
  /**
   * Fires with the run's signal, when the step times out or loses a `run.race()`, and if the handler returns before the
   * step ends.
   */
  readonly signal: AbortSignal;
  /** Committed together with the step's result. */
  readonly writes: Writes<string>;
  /** Streams to the readers of the item's output. The chunks are voided if this attempt is given up. */
  readonly output: Output<GivenChunk>;
  /** Drops this attempt's outcome and `writes`, and runs the step again after `delayMs`. It uses no attempt. */
  postpone(delayMs: number): void;
  /**
   * Says that the step's work is done or handed over, as in `return step.finish(result)`. Without it, a return
   * after a stop or a lost session has fired `signal` does not count, and the step runs again.
   * @returns `result`
   */
  finish<Result = void>(result?: Result): Result;
}

/** What a queue handler receives besides the payload. */
export interface ItemRun<GivenChunk = unknown> extends Run {
  /** The id that `push()` returned. It is the same on every attempt. */
  readonly id: string;
  /** The `name` that the item was pushed with. */
  readonly name?: string | undefined;
  /** The `tenant` that the item was pushed with. */
  readonly tenant: string | undefined;
  /** The `group` that the item was pushed with. */
  readonly group: string | undefined;
  /** 1 for the first attempt. */
  readonly attempt: number;
  /** How many attempts the item has: its own `attempts`, or else the queue's. May be Infinity. */
  readonly attemptsMax: number;
  /** When the item was pushed, derived from cluster time and this process's clock. Undefined on plain etcd. */
  readonly pushedAt: Date | undefined;
  /** Streams to the readers of the item's output. Each start of the handler voids what it wrote before. */
  readonly output: Output<GivenChunk>;
  /**
   * Publishes progress, as JSON of up to 16 KiB, and restarts the visibility timeout. It need not be
   * awaited: a failure is also logged.
   */
  progress(value?: unknown): Promise<void>;
  /**
   * When the handler returns, runs the item again after `delayMs`. It uses no attempt and drops `writes`.
   * @throws QuorateError `invalid-config` while a step runs: use the step's own
   */
  postpone(delayMs: number): void;
  /**
   * Runs `work` unless this step is already recorded, and returns its recorded result. Steps are
   * matched by name and occurrence; parallel steps need distinct names.
   */
  step<Result>(
    name: string,
    work: (step: StepRun<GivenChunk>) => Result | Promise<Result>,
  ): Promise<StepResult<Result>>;
  /** Suspends the run. The handler later starts from the top, and recorded steps return at once. */
  sleep(name: string, durationMs: number): Promise<void>;
  /** Suspends the run until `queue.send()` delivers the event. Returns undefined after `timeoutMs`. */
  waitFor<Event = Json>(
    name: string,
    options?: { readonly timeoutMs?: number },
  ): Promise<Jsonified<Event> | undefined>;
}

/**
 * Marks a `PermanentError`. A global symbol works across copies of the package, as in a monorepo.
 */
const permanent = Symbol.for('quorate.PermanentError');

/** Throw this from a queue handler to dead-letter the item without using its remaining attempts. */
export class PermanentError extends Error {
  override readonly name = 'PermanentError';

  static {
    Object.defineProperty(PermanentError.prototype, permanent, { value: true });
  }
}

/** Like `instanceof PermanentError`, for any copy of the class. */
export function isPermanent(error: unknown): boolean {
  try {
    return typeof error === 'object' && error !== null && Reflect.get(error, permanent) === true;
  } catch {
    // A Proxy can throw. The failure must still be recorded.
    return false;
  }
}
