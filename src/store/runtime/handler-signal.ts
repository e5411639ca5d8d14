/**
 * The signal of one call of a handler, and the rule for stopping. Once the signal has fired for an
 * interruption, the handler's outcome is void, and it runs again:
 *
 *     async ({ signal }) => { while (!signal.aborted) await sendNext(); }  // void
 *     async () => { await sendAll(); }                                     // counts: it never took the signal
 *     async (run) => { …; return run.finish(); }                           // counts: it says so
 *
 * Nothing here observes what a handler does with its signal. The AbortSignal is created when it is taken,
 * because that costs as much CPU time as acquiring a lock.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { getter } from '../../base/prototypes.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import { handlerContext } from './handler-context.ts';
import { leftRunningMs } from './work.ts';

/** A `stop` is a shutdown, or the stop of a worker or schedule. Cancellations and timeouts are no interruptions. */
export type Interruption = 'stop' | 'lost-session';

/** A symbol instead of a private field, which would be unreachable through a Proxy of the object. */
const source = Symbol('signal');

/** One descriptor for all objects: V8 makes an object with its own getter function a slow dictionary. */
const signalProperty = getter(function (this: { [source]: HandlerSignal }) {
  return this[source].take();
});

/** Adds `signal` to a handler's argument. Spreading the object copies it, and so takes it. */
export function withSignal<Target extends object>(
  target: Target,
  signal: HandlerSignal,
): Target & { readonly signal: AbortSignal } {
  Object.defineProperty(target, source, { value: signal });
  return Object.defineProperty(target, 'signal', signalProperty) as Target & {
    signal: AbortSignal;
  };
}

/** The source of an object from {@link withSignal}. It does not take the signal. */
export function signalOf(given: { readonly signal: AbortSignal }): HandlerSignal {
  return Reflect.get(given, source);
}

const owners = new WeakMap<CancelSignal, HandlerSignal>();
const none: readonly HandlerSignal[] = [];

const callers = () => (handlerContext.current.signals ?? none) as readonly HandlerSignal[];

export class HandlerSignal {
  /** Set if the signal has fired for one. */
  interruption: Interruption | undefined;
  /** Whether an item was pushed in the handler's context after the interruption. Only the log uses it. */
  hasPushedSince = false;
  readonly #clock: Clock;
  #controller: AbortController | undefined;
  #reason: (() => unknown) | undefined;
  // Handlers of another copy of the package can be around this one, and `#` fields would not reach them.
  private isTaken = false;
  #isFinished = false;
  /** Whether a `lock()` or `once()` inside it was void. The handler may have swallowed that rejection. */
  private hasVoidPart = false;
  #around = none;
  /** For a lock's handle: the handlers that can read this signal as if it were their own. */
  #holders = none;
  #endedMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Undefined unless the store has given this signal to a handler. */
  static of(signal: CancelSignal | undefined): HandlerSignal | undefined {
    return signal && owners.get(signal);
  }

  static notePush(): void {
    for (const each of callers()) each.hasPushedSince ||= each.interruption !== undefined;
  }

  get reason(): unknown {
    return this.#reason?.();
  }

  /** Whether a handler around this one was interrupted, so that repeating only this one is pointless. */
  get isOuterInterrupted(): boolean {
    return this.#around.some(({ interruption }) => interruption !== undefined);
  }

  /** Whether its code can have stopped early for this signal. */
  get isCutShort(): boolean {
    return this.isTaken && this.interruption !== undefined;
  }

  take(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      owners.set(this.#controller.signal, this);
      if (this.#reason !== undefined) this.#controller.abort(this.reason);
      this.isTaken = true;
      this.#notifyHolders();
    }
    return this.#controller.signal;
  }

  /** Fires the signal. Only the first call counts. */
  abort(reason: () => unknown, interruption?: Interruption): void {
    if (this.#reason !== undefined) return;
    this.#reason = reason;
    this.interruption = interruption;
    this.#notifyHolders();
    const controller = this.#controller;
    if (interruption === undefined || controller === undefined) controller?.abort(this.reason);
    // Its listeners are the handler's code.
    else
      handlerContext.extend({ signals: [...this.#around, this] }, () =>
        controller.abort(this.reason),
      );
  }

  /** The handler's `finish()`. */
  readonly finish = <Result>(result?: Result): Result => {
    this.#isFinished = true;
    return result as Result;
  };

  /**
   * Call it before a handler that runs inside the caller's. Returns the `signals` of its context.
   * @param outer one that is around it even if a pool has lost the async context
   */
  nest(outer?: HandlerSignal): readonly HandlerSignal[] {
    const around = callers().filter((each) => each.isAround);
    if (outer !== undefined && !around.includes(outer)) around.push(outer);
    this.#around = around;
    return [...around, this];
  }

  /** For a lock without a callback, whose signal the calling handlers read. */
  lendToCallers(): void {
    this.#holders = callers();
  }

  /** Call it once the handler's outcome is judged. */
  end(): void {
    // A loop that restarts itself from inside its lock would otherwise keep all its signals.
    this.#around = this.#holders = none;
    this.#endedMs ??= this.isCutShort ? this.#clock.monotonicMs() : Number.NEGATIVE_INFINITY;
  }

  /** Call it as soon as the handler has returned. Undefined if that counts, and otherwise the signal that voids it. */
  voidedBy(): HandlerSignal | undefined {
    if (this.#isFinished) return undefined;
    if (this.isCutShort || (this.hasVoidPart && this.interruption !== undefined)) return this;
    return this.#around.find(({ isCutShort }) => isCutShort);
  }

  /** Call it if the handler's call rejects because its outcome is void. */
  reportVoid(): void {
    for (const each of this.#around) each.hasVoidPart = true;
  }

  /** Code that an interrupted handler has left running, such as the rest of a `Promise.all()`, still has its signal. */
  private get isAround(): boolean {
    return this.#endedMs === undefined || this.#clock.monotonicMs() - this.#endedMs < leftRunningMs;
  }

  #notifyHolders(): void {
    if (this.isCutShort) for (const holder of this.#holders) holder.isTaken = true;
  }
}

/** What the log says about a void outcome. @param subject such as `a step` */
export function logVoid(
  logger: Logger,
  fields: object,
  subject: string,
  { hasPushedSince, interruption }: HandlerSignal,
): void {
  const cause = interruption === 'lost-session' ? 'a lost session' : 'a shutdown';
  const text = `${subject} was interrupted by ${cause} and will run again`;
  const advice = 'it pushed an item after its signal: if that hands its work over, return finish()';
  if (hasPushedSince) logger.warn({ ...fields }, `${text}, although ${advice}`);
  else logger[interruption === 'lost-session' ? 'warn' : 'info']({ ...fields }, text);
}
