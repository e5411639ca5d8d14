/**
 * Repeats one read, and knows whether its result is current. The page holds no stream, because a browser
 * has only about six connections to a host, and all tabs share them with the application.
 */
import { updateEveryMs } from '../../src/console/protocol.ts';
import { CallError } from './server.ts';

/** A result is old once its reload is this late. */
const lateMsMax = 3_000;
const retryMsMax = 2_000;

/** @param previous the latest result, for a read that continues from it */
export type Load<Value> = (signal: AbortSignal, previous: Value | undefined) => Promise<Value>;

export interface PollLimits {
  readonly timeoutMs: number;
  /** A costly read is repeated less often, to take a third of the time, but at least this often. */
  readonly periodMsMax: number;
}

export class Poll<Value = unknown> {
  load: Load<Value>;
  /** It outlasts a temporary failure, and no other. */
  value: Value | undefined;
  problem: CallError | undefined;
  /** When `value` arrived. */
  loadedMs = 0;
  /** When the next load may start. */
  dueMs = 0;
  #oldFromMs = 0;
  #running: AbortController | undefined;
  readonly #limits: PollLimits;
  readonly #onEnd: () => void;

  constructor(load: Load<Value>, limits: PollLimits, onEnd: () => void) {
    this.load = load;
    this.#limits = limits;
    this.#onEnd = onEnd;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  get isDue(): boolean {
    return !this.isRunning && this.dueMs <= Date.now();
  }

  get isOld(): boolean {
    return this.value !== undefined && (this.problem !== undefined || Date.now() > this.#oldFromMs);
  }

  /** Drops the running load, whose result may predate a change, and makes the next one due. */
  restart(): void {
    this.#running?.abort();
    this.#running = undefined;
    this.dueMs = 0;
  }

  async run(): Promise<void> {
    const running = new AbortController();
    this.#running = running;
    const signal = AbortSignal.any([running.signal, AbortSignal.timeout(this.#limits.timeoutMs)]);
    const startMs = Date.now();
    try {
      const value = await this.load(signal, this.value);
      if (running.signal.aborted) return;
      [this.value, this.problem, this.loadedMs] = [value, undefined, Date.now()];
      const periodMs = Math.max(updateEveryMs, 3 * (this.loadedMs - startMs));
      this.dueMs = startMs + Math.min(periodMs, this.#limits.periodMsMax);
      this.#oldFromMs = Math.max(this.dueMs, this.loadedMs) + lateMsMax;
    } catch (error) {
      if (running.signal.aborted) return;
      if (!(error instanceof CallError)) reportError(error);
      this.problem =
        error instanceof CallError ? error : new CallError({ code: '', message: String(error) });
      if (!this.problem.isTemporary) this.value = undefined;
      this.dueMs = Date.now() + Math.min(retryMsMax, updateEveryMs + Date.now() - startMs);
    }
    this.#running = undefined;
    this.#onEnd();
  }
}
