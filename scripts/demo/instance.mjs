/** One shop process. Like a container, it starts with an empty directory, which is deleted when it exits. */
import { fork } from 'node:child_process';
import { closeSync, openSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../set-up/root.mjs';

/** Longer than the store's `cluster.leaveTimeoutMs`, so that a graceful shutdown can finish. */
const stopMsMax = 30_000;

export class Instance {
  /** @type {'starting' | 'up' | 'stopping' | 'down'} */
  state = 'starting';
  /** The instance's HTTP port, or 0 until it listens. */
  port = 0;
  /** Whether it was asked to stop, in which case its exit is not a crash. */
  wasStopped = false;
  #child;

  /** @param {{ name: string, data: string, env: Record<string, string> }} options */
  constructor({ name, data, env }) {
    this.name = name;
    const dataDir = join(data, name);
    const logPath = join(data, `${name}.log`);
    const log = openSync(logPath, 'a');
    const child = fork(join(root, 'examples/shop/server.mjs'), {
      env: { ...process.env, ...env, INSTANCE: name, PORT: '0', DATA_DIR: dataDir },
      stdio: ['ignore', log, log, 'ipc'],
    });
    closeSync(log);
    this.#child = child;
    /** @type {Promise<string>} resolves to the signal or exit code */
    this.exited = new Promise((resolve) => {
      child.on('error', (error) => resolve(error.message));
      child.once('exit', (code, signal) => resolve(String(signal ?? code)));
    }).then((reason) => {
      this.state = 'down';
      rmSync(dataDir, { recursive: true, force: true, maxRetries: 3 });
      return reason;
    });
    /** @type {Promise<void>} resolves once it serves requests, and rejects if it exits first */
    this.ready = new Promise((resolve, reject) => {
      child.once('message', (port) => {
        this.port = Number(port);
        if (this.state === 'starting') this.state = 'up';
        resolve();
      });
      this.exited
        .then((reason) => {
          throw new Error(
            `Instance ${name} failed to start (${reason}):\n${readFileSync(logPath)}`,
          );
        })
        .catch(reject);
    });
  }

  kill() {
    this.state = 'down';
    this.#child.kill('SIGKILL');
  }

  async stop() {
    this.wasStopped = true;
    if (this.state !== 'down') this.state = 'stopping';
    const timer = setTimeout(() => {
      console.error(`Instance ${this.name} did not stop in time; killing it.`);
      this.kill();
    }, stopMsMax);
    // Closing the IPC channel stops the shop gracefully, even on Windows, where SIGTERM kills it.
    if (this.#child.connected) this.#child.disconnect();
    // Until its modules have loaded, the process does not handle `disconnect`.
    if (this.port === 0) this.#child.kill('SIGTERM');
    await this.exited;
    clearTimeout(timer);
  }
}
