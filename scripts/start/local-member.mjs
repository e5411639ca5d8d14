/** One member process of a local cluster, restarted when it exits. */
import { spawn } from 'node:child_process';
import { appendFileSync } from 'node:fs';

/** Exponential backoff for a member that keeps crashing on startup. */
const restartMsMin = 500;
const restartMsMax = 10_000;
/** Running for this long resets the backoff. */
const healthyMs = 10_000;
const outputCharactersMax = 2000;

export class LocalMember {
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #process;
  /** @type {NodeJS.Timeout | undefined} */
  #timer;
  #stopping = false;
  #restartMs = restartMsMin;
  #output = '';
  /** @type {() => void} */
  #settleEnded = () => {};

  /**
   * @param {{ name: string, args: string[], logPath: string, say: (line: string) => void,
   *   readyText?: string }} init
   *   `args` are passed to Node; the process's output is appended to `logPath`
   */
  constructor({ name, args, logPath, say, readyText = ' serves ' }) {
    this.name = name;
    this.readyText = readyText;
    this.args = args;
    this.logPath = logPath;
    this.say = say;
    this.removed = false;
    /** Resolves when the member is stopped or removed from the cluster, and will not restart. */
    this.ended = /** @type {Promise<void>} */ (
      new Promise((resolve) => {
        this.#settleEnded = resolve;
      })
    );
  }

  get pid() {
    return this.#process?.pid;
  }

  /** Whether the current process has printed `readyText`. */
  get serves() {
    return this.#output.includes(this.readyText);
  }

  start() {
    const startedMs = performance.now();
    this.#output = '';
    const child = spawn(process.execPath, this.args, { stdio: ['ignore', 'pipe', 'pipe'] });
    this.#process = child;
    const recordOutput = (/** @type {Buffer} */ bytes) => {
      appendFileSync(this.logPath, bytes);
      this.#output = (this.#output + bytes.toString()).slice(-outputCharactersMax);
    };
    child.stdout.on('data', recordOutput);
    child.stderr.on('data', recordOutput);
    // Unlike 'exit', 'close' fires only after all output has been read.
    child.once('close', (code, signal) => {
      this.#process = undefined;
      if (performance.now() - startedMs > healthyMs) this.#restartMs = restartMsMin;
      this.#onExit(signal ?? `exit code ${code}`);
    });
  }

  /** Sends SIGTERM, then SIGKILL after `limitMs`. */
  async stop(limitMs = 8000) {
    this.#stopping = true;
    clearTimeout(this.#timer);
    if (this.#process === undefined) this.#settleEnded();
    this.#process?.kill('SIGTERM');
    const limit = setTimeout(() => this.#process?.kill('SIGKILL'), limitMs);
    await this.ended;
    clearTimeout(limit);
  }

  /** @param {string} reason */
  #onExit(reason) {
    this.removed = this.#output.includes('was removed from the cluster');
    if (this.removed) this.say(`${this.name} was removed from the cluster and exited`);
    if (this.removed || this.#stopping) return this.#settleEnded();
    this.say(`${this.name} exited (${reason}); restarting (log: ${this.logPath})`);
    this.#timer = setTimeout(() => this.start(), this.#restartMs);
    this.#restartMs = Math.min(2 * this.#restartMs, restartMsMax);
  }
}
