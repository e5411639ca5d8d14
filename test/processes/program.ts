/** Runs a built program of this repository in its own process. */
import { type ChildProcess, spawn } from 'node:child_process';
import path from 'node:path';
import { v8Flags } from './v8-flags.ts';
import { Limit, until } from './waiting.ts';

const root = path.resolve(import.meta.dirname, '../..');

/** How long to wait for the end of the output, which a surviving child process can hold open. */
const outputMsMax = 2_000;

/** The working directory and environment of a program. */
interface ProgramOptions {
  /** By default the root of the repository. */
  readonly cwd?: string;
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>;
}

export class Program {
  readonly name: string;
  readonly args: readonly string[];
  readonly #script: string;
  readonly #readyText: string;
  readonly #surroundings: ProgramOptions;
  #process: ChildProcess;
  #log = '';
  #from = 0;

  /** @param script absolute, or relative to the root; `readyText` is printed once it is serving */
  constructor(
    name: string,
    script: string,
    args: readonly string[],
    readyText = ' serves ',
    surroundings: ProgramOptions = {},
  ) {
    this.name = name;
    this.args = args;
    this.#script = path.resolve(root, script);
    this.#readyText = readyText;
    this.#surroundings = surroundings;
    this.#process = this.#spawn();
  }

  /** The program's output, across restarts. */
  get log(): string {
    return this.#log;
  }

  get pid(): number {
    return this.#process.pid!;
  }

  get running(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** Restarts the program with the same command line. */
  restart(): Promise<this> {
    if (this.running) throw new Error('it runs already');
    this.#from = this.#log.length;
    this.#process = this.#spawn();
    return this.ready();
  }

  /** Waits until the program prints its ready text. */
  async ready(): Promise<this> {
    await until(`${this.name} to serve`, () => {
      if (!this.running) throw new Error(`it has ended:\n${this.#log}`);
      return this.#log.includes(this.#readyText, this.#from);
    });
    return this;
  }

  /** Waits for the program to exit by itself and for its last output, and returns the exit code. */
  async ended(): Promise<number | null> {
    await until(`${this.name} to end`, () => !this.running);
    const { stdout, stderr, exitCode } = this.#process;
    const limit = new Limit(outputMsMax);
    await until('its output to end', () => (stdout!.closed && stderr!.closed) || limit.isOver());
    return exitCode;
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal);
  }

  /** Sends a signal, waits for the program to exit, and returns the exit code. */
  end(signal: NodeJS.Signals): Promise<number | null> {
    if (this.running) this.#process.kill(signal);
    return this.ended();
  }

  #spawn(): ChildProcess {
    const { cwd = root, env = {} } = this.#surroundings;
    const options = { cwd, env: { ...process.env, ...env } };
    const child = spawn(process.execPath, [...v8Flags, this.#script, ...this.args], options);
    const note = (text: string): void => {
      this.#log += text;
    };
    child.stdout.setEncoding('utf8').on('data', note);
    child.stderr.setEncoding('utf8').on('data', note);
    return child;
  }
}
