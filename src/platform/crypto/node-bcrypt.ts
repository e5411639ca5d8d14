/**
 * Runs bcryptjs on an on-demand worker thread, since Node has no bcrypt. On the event loop it would
 * block for 100 ms at a time.
 */
import { Worker } from 'node:worker_threads';
import { QuorateError } from '../../base/errors.ts';
import type { Bcrypt } from '../../ports/bcrypt.ts';
import type { Answer } from '../../ports/callbacks.ts';
import { packageRequire } from '../package-require.ts';
import { withoutPreloads } from '../process/worker-options.ts';

const idleMsMax = 10_000;

/** The worker's source. It handles requests one at a time. */
const program = `
const { parentPort, workerData } = require('node:worker_threads');
const { compareSync } = require(workerData);
parentPort.on('message', ({ password, hash }) => {
  parentPort.postMessage(compareSync(password, hash));
});
`;

export class NodeBcrypt implements Bcrypt {
  #worker: Worker | undefined;
  /** Pending callbacks, in request order. */
  #waiting: Answer<boolean>[] = [];
  #idle: NodeJS.Timeout | undefined;

  matches(password: string, hash: string, answer: Answer<boolean>): void {
    clearTimeout(this.#idle);
    this.#waiting.push(answer);
    this.#worker ??= this.#start();
    this.#worker.ref();
    this.#worker.postMessage({ password, hash });
  }

  #start(): Worker {
    const library = packageRequire().resolve('bcryptjs');
    const worker = new Worker(program, { ...withoutPreloads(), eval: true, workerData: library });
    worker.on('message', (same: unknown) => {
      // Node posts objects of its own, as under `--watch`, which must not pass for a match.
      if (typeof same !== 'boolean') return;
      const answer = this.#waiting.shift();
      if (this.#waiting.length === 0) this.#rest(worker);
      answer?.(same);
    });
    worker.on('error', (error: Error) => this.#failed(worker, error));
    return worker;
  }

  #rest(worker: Worker): void {
    worker.unref();
    this.#idle = setTimeout(() => {
      this.#worker = undefined;
      void worker.terminate();
    }, idleMsMax);
    this.#idle.unref();
  }

  #failed(worker: Worker, error: Error): void {
    if (this.#worker === worker) this.#worker = undefined;
    const text = `checking a password: ${error.message}`;
    const failure = new QuorateError('authentication-failed', text, { cause: error });
    for (const answer of this.#waiting.splice(0)) answer(failure);
  }
}
