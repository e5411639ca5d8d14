/** Starts the store's worker thread from the installed package, even if this module was bundled. */
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type MessagePort, parentPort, Worker } from 'node:worker_threads';
import { QuorateError } from '../../base/errors.ts';
import type { Thread, ThreadPort } from '../../ports/thread.ts';
import { packageRequire } from '../package-require.ts';
import { onProcessExit } from './host-process.ts';
import { withoutPreloads } from './worker-options.ts';

/** @throws QuorateError `file-not-found` if the package is not installed */
export function startStoreThread(): Thread {
  // A worker started from a file fails if it inherits `--input-type`.
  const worker = new Worker(`import(${JSON.stringify(entryUrl())})`, {
    ...withoutPreloads(),
    eval: true,
  });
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
    terminate: async () => void (await worker.terminate()),
  };
}

/** Undefined on the main thread. */
export function parentThread(): ThreadPort | undefined {
  return parentPort === null ? undefined : portOf(parentPort);
}

function portOf(port: Worker | MessagePort): ThreadPort {
  return {
    post: (message, moved) => port.postMessage(message, moved),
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
