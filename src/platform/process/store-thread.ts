/** Starts the store's worker thread from the installed package, even if this module was bundled. */
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type MessagePort, parentPort, Worker, workerData } from 'node:worker_threads';
import { QuorateError } from '../../base/errors.ts';
import type { Thread, ThreadPort } from '../../ports/thread.ts';
import { CallBoard } from '../io/call-board.ts';
import { packageRequire } from '../package-require.ts';
import { haltAtExit, onProcessExit } from './host-process.ts';
import { withoutPreloads } from './worker-options.ts';

/** V8 would let it grow to several times the member's live heap. */
const youngGenerationMb = 12;
/** How long a running file operation may delay the end of the thread, or of the process. */
const endTimeoutMs = 2_000;

/** @throws QuorateError `file-not-found` if the package is not installed */
export function startStoreThread(): Thread {
  const board = new CallBoard();
  const url = entryUrl();
  // On Node, a worker started from a file fails if it inherits `--input-type`. Deno needs the file,
  // because it drops the messages that arrive during an `import()`.
  const isDeno = process.versions.deno !== undefined;
  const worker = new Worker(isDeno ? new URL(url) : `import(${JSON.stringify(url)})`, {
    ...withoutPreloads(),
    eval: !isDeno,
    workerData: board.memory,
    resourceLimits: { maxYoungGenerationSizeMb: youngGenerationMb },
  });
  let isAbandoned = false;
  worker.once(
    'exit',
    haltAtExit(() => !isAbandoned && board.halt(endTimeoutMs)),
  );
  let failure: unknown;
  worker.on('error', (error) => {
    failure = error;
  });
  return {
    ...portOf(worker),
    exited: new Promise((resolve) => {
      worker.once('exit', (code) => resolve(failure ?? `exit code ${code}`));
    }),
    onProcessExit: (listener) => void worker.once('exit', onProcessExit(listener)),
    watchFileCalls: () => board.watch(),
    terminate: () =>
      new Promise((resolve) => {
        const timer = setTimeout(() => {
          isAbandoned = true;
          worker.unref();
          resolve();
        }, endTimeoutMs);
        void worker.terminate().then(() => {
          clearTimeout(timer);
          resolve();
        });
      }),
  };
}

/** Undefined on the main thread. */
export function parentThread(): ThreadPort | undefined {
  return parentPort === null ? undefined : portOf(parentPort);
}

/** The board that {@link startStoreThread} gave this thread. */
export function parentBoard(): CallBoard {
  return new CallBoard(workerData ?? undefined);
}

function portOf(port: Worker | MessagePort): ThreadPort {
  return {
    post: (message, moved = []) => port.postMessage(message, moved),
    onMessage: (listener) => void port.on('message', listener),
    sharedNowMs: () => Number(process.hrtime.bigint() / 1_000_000n),
  };
}

function entryUrl(): string {
  try {
    const root = dirname(packageRequire().resolve('quorate/package.json'));
    return pathToFileURL(join(root, 'dist', 'src', 'worker', 'main.js')).href;
  } catch (cause) {
    const text =
      '`thread: true` could not find the quorate package: install it next to the bundled program';
    throw new QuorateError('file-not-found', text, { cause });
  }
}
