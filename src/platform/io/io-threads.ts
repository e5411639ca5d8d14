/**
 * Threads for blocking calls, in place of libuv's pool, which the application can fill.
 *
 * Each thread runs one call at a time, so a call that hangs holds one thread and no other call. Threads
 * start when calls wait, and all but the first end when they are idle.
 */
import { Worker } from 'node:worker_threads';
import { keptOptions } from '../process/worker-options.ts';
import { type IoReply, type IoRequest, type IoSetup, ioLoop, ioProgram } from './io-program.ts';
import { WriteSlot } from './write-slot.ts';

/** Only the pages that calls have used take memory. */
export const scratchBytes = 16 * 2 ** 20;
/** A call that has waited this long starts another thread. */
const waitMsMax = 10;
/** A thread whose call has run this long no longer counts towards `workingMax`. */
const stuckAfterMs = 500;
const idleMsMax = 30_000;
const startAgainMs = 1_000;

export interface IoCall {
  readonly name: string;
  readonly args: readonly unknown[];
  /** How much memory the call needs for its bytes. */
  readonly length?: number;
  /** Writes the call's bytes, when a thread is about to run it. The thread waits for a returned promise. */
  fill?(bytes: Uint8Array): Promise<void> | undefined;
  /** The only thread that may run it. */
  readonly thread?: IoThread | undefined;
  /** Called once if `thread` is stuck in another call. This one stays queued. */
  delayed?: (() => void) | undefined;
  /** @param bytes valid until this function returns */
  done(error: Error | null, value: unknown, bytes: Uint8Array, thread: IoThread): void;
}

export interface IoThread {
  /** How many descriptors or databases it has open. Node would close them if it ended. */
  held: number;
}

interface Runner extends IoThread {
  readonly worker: Worker;
  readonly setup: IoSetup;
  readonly slot: WriteSlot;
  state: 'starting' | 'idle' | IoCall;
  sinceMs: number;
}

export interface IoThreadsOptions {
  readonly workingMax: number;
  /** One for each thread that may exist; see call-board.ts. */
  readonly counters: readonly Int32Array[];
  readonly exiting: Int32Array;
}

export class IoThreads {
  readonly #options: IoThreadsOptions;
  readonly #runners = new Set<Runner>();
  readonly #queue: { readonly call: IoCall; readonly sinceMs: number }[] = [];
  #waitTimer: NodeJS.Timeout | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  constructor(options: IoThreadsOptions) {
    this.#options = options;
  }

  run(call: IoCall): void {
    const first: Runner | undefined = this.#runners.values().next().value;
    const mayStartNow = this.#queue.length === 0 && first?.state === 'idle';
    if (mayStartNow && call.thread === undefined) return this.#send(first, call);
    this.#queue.push({ call, sinceMs: performance.now() });
    this.#dispatch();
  }

  #dispatch(): void {
    if (this.#queue.length === 0) return;
    const nowMs = performance.now();
    let working = 0;
    for (const runner of this.#runners) {
      if (!isStuck(runner, nowMs)) working++;
      if (runner.state !== 'idle') continue;
      // A thread that stood in for a stuck one takes only its own calls afterwards, so that it can end.
      const isSpare = working > this.#options.workingMax;
      const at = this.#queue.findIndex(({ call }) =>
        call.thread === undefined ? !isSpare : call.thread === runner,
      );
      if (at !== -1) this.#send(runner, this.#queue.splice(at, 1)[0]!.call);
    }
    const mayNeedHelp = this.#queue.some(({ call }) => !call.thread || call.delayed);
    if (mayNeedHelp) this.#waitTimer ??= setTimeout(() => this.#helpWaiting(), waitMsMax);
  }

  #send(runner: Runner, call: IoCall): void {
    const { length = 0 } = call;
    const large = length > scratchBytes ? new Uint8Array(length) : undefined;
    const filled = call.fill?.(large ?? runner.setup.scratch);
    runner.state = call;
    runner.sinceMs = performance.now();
    if (filled === undefined) return this.#post(runner, call, large);
    filled.then(
      () => this.#post(runner, call, large),
      (error: Error) => this.#replied(runner, [{ message: error.message, cause: error }]),
    );
  }

  #post(runner: Runner, { name, args }: IoCall, large: Uint8Array<ArrayBuffer> | undefined): void {
    const fitsSlot = name === 'write' && large === undefined;
    if (fitsSlot && runner.slot.isWatched)
      return runner.slot.write(args, (reply) => this.#replied(runner, reply));
    const request: IoRequest = large ? [name, args, large] : [name, args];
    runner.worker.postMessage(request, large && [large.buffer]);
    runner.slot.posted(name);
  }

  #helpWaiting(): void {
    this.#waitTimer = undefined;
    const nowMs = performance.now();
    const working = [...this.#runners].filter((runner) => !isStuck(runner, nowMs));
    for (const { call } of [...this.#queue]) {
      const { thread, delayed } = call;
      if (delayed === undefined || working.some((runner) => runner === thread)) continue;
      call.delayed = undefined;
      delayed();
    }
    const isLate = this.#queue.some(
      ({ call, sinceMs }) => !call.thread && (working.length === 0 || nowMs - sinceMs >= waitMsMax),
    );
    const isStarting = working.some(({ state }) => state === 'starting');
    if (isLate && !isStarting && working.length < this.#options.workingMax) this.#start();
    this.#dispatch();
  }

  #start(): void {
    const { counters, exiting } = this.#options;
    const taken = [...this.#runners].map(({ setup }) => setup.progress);
    const progress = counters.find((counter) => !taken.includes(counter));
    if (progress === undefined) return;
    const scratch = alignedScratch();
    const slot = new WriteSlot(scratch);
    const setup = { scratch, progress, exiting, slot: slot.memory };
    let worker: Worker;
    try {
      worker = new Worker(`(${ioLoop})(require, (${ioProgram})(require))`, {
        ...keptOptions(),
        eval: true,
        workerData: setup,
        resourceLimits: { maxYoungGenerationSizeMb: 1 },
      });
    } catch (error) {
      return this.#failedToStart(error);
    }
    const runner: Runner = { worker, setup, slot, held: 0, state: 'starting', sinceMs: 0 };
    this.#runners.add(runner);
    worker.on('message', (reply: IoReply) => {
      // Node posts objects of its own, as under `--watch`.
      if (Array.isArray(reply)) this.#replied(runner, reply);
    });
    worker.on('error', (error: Error) => {
      // Its descriptors are closed, and their numbers may soon mean other files.
      if (runner.state !== 'starting') throw error;
      this.#runners.delete(runner);
      this.#failedToStart(error);
    });
    worker.unref();
  }

  /** Calls wait only if a thread can take them. */
  #failedToStart(cause: unknown): void {
    clearTimeout(this.#waitTimer);
    this.#waitTimer = setTimeout(() => this.#helpWaiting(), startAgainMs);
    if (this.#runners.size > 0) return;
    // Without Node's code, which callers would report in place of this text.
    const text = `could not start an I/O thread (${Object(cause).message}): raise the process's limits on threads and open files`;
    const error = new Error(text, { cause });
    for (const { call } of this.#queue.splice(0))
      call.done(error, undefined, new Uint8Array(0), { held: 0 });
  }

  #replied(runner: Runner, [failure, value, large]: IoReply): void {
    const call = runner.state;
    // The runner stays busy meanwhile, so that no other call overwrites the bytes.
    if (typeof call === 'object') {
      const error = failure && Object.assign(new Error(), failure);
      call.done(error, value, large ?? runner.setup.scratch, runner);
    }
    runner.state = 'idle';
    runner.sinceMs = performance.now();
    this.#dispatch();
    if (this.#runners.size > 1) this.#endIdleLater();
  }

  #endIdleLater(): void {
    this.#idleTimer ??= setTimeout(() => this.#endIdle(), idleMsMax).unref();
  }

  #endIdle(): void {
    this.#idleTimer = undefined;
    for (const runner of [...this.#runners].slice(1)) {
      if (runner.state !== 'idle' || runner.held > 0) continue;
      if (performance.now() - runner.sinceMs < idleMsMax) this.#endIdleLater();
      else {
        this.#runners.delete(runner);
        void runner.worker.terminate();
      }
    }
  }

  /** Ends the threads, which closes their files. */
  async close(): Promise<void> {
    clearTimeout(this.#waitTimer);
    clearTimeout(this.#idleTimer);
    await Promise.all([...this.#runners].map(({ worker }) => worker.terminate()));
  }
}

function isStuck({ state, sinceMs }: Runner, nowMs: number): boolean {
  return typeof state === 'object' && nowMs - sinceMs >= stuckAfterMs;
}

/** Direct I/O needs aligned memory, and V8 starts a growable buffer on a page boundary. */
function alignedScratch(): Uint8Array {
  const memory: SharedArrayBuffer = Reflect.construct(SharedArrayBuffer, [
    scratchBytes,
    { maxByteLength: scratchBytes },
  ]);
  return new Uint8Array(memory, 0, scratchBytes);
}
