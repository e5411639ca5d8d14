/** One shop process, restarted after it dies. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../set-up/root.mjs';

/** Longer than a failover, so that another instance takes over the orders. */
const restartMs = 10_000;
const stopMsMax = 10_000;

export class Instance {
  /** @type {'starting' | 'up' | 'down'} */
  state = 'down';
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #child;
  /** @type {NodeJS.Timeout | undefined} */
  #restart;
  #stopping = false;
  #env;
  #logPath;

  /** @param {{ name: string, port: number, data: string, env: Record<string, string> }} options */
  constructor({ name, port, data, env }) {
    this.name = name;
    this.port = port;
    this.#logPath = join(data, `${name}.log`);
    this.#env = {
      ...process.env,
      ...env,
      INSTANCE: name,
      PORT: String(port),
      DATA_DIR: join(data, name),
    };
  }

  /** @returns {Promise<void>} resolves once it serves requests, and rejects if it exits first */
  start() {
    const log = openSync(this.#logPath, 'a');
    const child = fork(join(root, 'examples/shop/server.mjs'), {
      env: this.#env,
      stdio: ['ignore', log, log, 'ipc'],
    });
    closeSync(log);
    this.#child = child;
    this.state = 'starting';
    return new Promise((resolve, reject) => {
      child.on('error', reject);
      child.once('message', () => {
        this.state = 'up';
        resolve();
      });
      child.once('exit', (code, signal) => {
        const wasStarting = this.state === 'starting';
        this.state = 'down';
        this.#child = undefined;
        if (this.#stopping) return;
        if (wasStarting)
          reject(
            new Error(`Instance ${this.name} failed to start:\n${readFileSync(this.#logPath)}`),
          );
        else
          console.log(
            `Instance ${this.name} exited (${signal ?? code}); restarting in ${restartMs / 1000} s.`,
          );
        this.#restart = setTimeout(() => this.start().catch(console.error), restartMs);
      });
    });
  }

  kill() {
    this.state = 'down';
    this.#child?.kill('SIGKILL');
  }

  async stop() {
    this.#stopping = true;
    clearTimeout(this.#restart);
    if (this.#child === undefined) return;
    const timer = setTimeout(() => {
      console.error(`Instance ${this.name} did not stop in time; killing it.`);
      this.kill();
    }, stopMsMax);
    this.#child.kill('SIGTERM');
    await once(this.#child, 'exit');
    clearTimeout(timer);
  }
}
