/** Starts scripts on a runtime, in one directory. Output goes to files, because Wine cannot use our pipes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from './runtimes.ts';

const timeoutMs = 300_000;

export interface Started {
  readonly pid: number | undefined;
  readonly exited: Promise<unknown[]>;
  output(): string;
  kill(): Promise<unknown>;
}

export class RuntimeProcesses {
  readonly folder: string;
  readonly #runtime: Runtime;
  readonly #started: Started[] = [];

  constructor(runtime: Runtime, folder: string) {
    this.#runtime = runtime;
    this.folder = folder;
  }

  start(...words: string[]): Started {
    const { command, args, env } = this.#runtime;
    const log = join(this.folder, `${this.#started.length}.log`);
    const [output, input] = [openSync(log, 'w'), openSync(log, 'r')];
    // Without the test runner's compile cache, the CLI sets up its own, as it does for users.
    const { NODE_COMPILE_CACHE: _, ...inherited } = process.env;
    const child = spawn(command, [...args, ...words], {
      cwd: this.folder,
      env: { ...inherited, NO_COLOR: '1', ...env },
      stdio: [input, output, output],
      timeout: timeoutMs,
      killSignal: 'SIGKILL',
    });
    for (const descriptor of [input, output]) closeSync(descriptor);
    const exited = once(child, 'exit');
    const kill = (): Promise<unknown> => {
      child.kill('SIGKILL');
      return exited;
    };
    const started = { pid: child.pid, exited, kill, output: () => readFileSync(log, 'utf8') };
    this.#started.push(started);
    return started;
  }

  /** Returns the output of a script, which must exit with 0. */
  async run(...words: string[]): Promise<string> {
    const { exited, output } = this.start(...words);
    const [code, signal] = await exited;
    if (code !== 0)
      throw new Error(`${words.join(' ')} exited with ${code ?? signal}:\n${output()}`);
    return output();
  }

  /** Kills what still runs. Prints all output, which vitest shows if the test failed. */
  async close(): Promise<void> {
    await Promise.all(this.#started.map(({ kill }) => kill()));
    for (const { output } of this.#started) console.log(output().slice(-2_000));
  }
}
