/**
 * Records the longest blocks of a thread's event loop. They are measured in the thread's own CPU time,
 * because with more threads than cores, elapsed time mostly shows the scheduler. Linux only.
 */
import { openSync, readSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import threads, { type WorkerOptions } from 'node:worker_threads';

const tickMs = 1;

/** The longest block of one thread, in memory that other threads can read. */
export class LongestBlock {
  readonly memory: SharedArrayBuffer;
  readonly #us: Int32Array;

  constructor(memory = new SharedArrayBuffer(4)) {
    this.memory = memory;
    this.#us = new Int32Array(memory);
  }

  /** Starts to measure the calling thread. */
  watch(): void {
    const cpuUs = cpuClock();
    let lastUs = cpuUs();
    setInterval(() => {
      const nowUs = cpuUs();
      if (nowUs - lastUs > Atomics.load(this.#us, 0)) Atomics.store(this.#us, 0, nowUs - lastUs);
      lastUs = nowUs;
    }, tickMs).unref();
  }

  /** Returns the longest block since the last call. */
  takeMs(): number {
    const us = Atomics.exchange(this.#us, 0, 0);
    if (us === 0) throw new Error('the probe has not run on its thread');
    return us / 1000;
  }
}

function cpuClock(): () => number {
  const file = openSync('/proc/thread-self/schedstat', 'r');
  const bytes = Buffer.alloc(96);
  return () => {
    // This makes the kernel update the figure, which otherwise lags by up to a scheduler tick.
    process.cpuUsage();
    return (
      Number.parseInt(bytes.toString('latin1', 0, readSync(file, bytes, { position: 0 })), 10) /
      1000
    );
  };
}

/** Makes the store's worker call `block.watch()`. It takes no preloads, so this extends its program. */
export function watchStoreThread(block: LongestBlock): void {
  threads.setEnvironmentData('block', block.memory);
  const watch = `import(${JSON.stringify(import.meta.url)}).then(({ LongestBlock }) =>
    new LongestBlock(require('node:worker_threads').getEnvironmentData('block')).watch());`;
  threads.Worker = class extends threads.Worker {
    constructor(program: string | URL, options?: WorkerOptions) {
      const isStore = typeof program === 'string' && program.startsWith('import(');
      super(isStore ? watch + program : program, options);
    }
  };
  syncBuiltinESMExports();
}
