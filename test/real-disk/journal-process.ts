/** Runs the built journal-member.ts in child processes, and parses their output. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import path from 'node:path';
import { bundleProgram } from '../../scripts/set-up/bundle.mjs';
import { v8Flags } from '../processes/v8-flags.ts';
import { until } from '../processes/waiting.ts';

const root = path.resolve(import.meta.dirname, '../..');

/** The program bundled into one file, which halves the load time of its hundreds of starts. */
export class JournalProgram {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  static async make(): Promise<JournalProgram> {
    const cache = path.join(root, '.cache');
    mkdirSync(cache, { recursive: true });
    const folder = mkdtempSync(path.join(cache, 'journal-'));
    await bundleProgram(root, 'dist/test/real-disk/journal-member.js', folder);
    return new JournalProgram(folder);
  }

  get path(): string {
    return path.join(this.#folder, 'journal-member.js');
  }

  remove(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

export interface JournalSettings {
  readonly program: JournalProgram;
  readonly name: string;
  readonly directory: string;
  /** `NAME=ADDRESS,…` */
  readonly peers: string;
  readonly repair?: boolean;
  /** A wrapper command with its arguments, such as `strace`. */
  readonly under?: readonly string[];
}

export class JournalProcess {
  readonly name: string;
  /** The words that this process has reported as acknowledged. */
  readonly acknowledged: string[] = [];
  /** The error code that it exited with, if it could report one. */
  endedWith: string | undefined;
  ready = false;
  readonly #process: ChildProcess;
  #lacks: string | undefined;
  #rest = '';
  #errors = '';
  #isClosed = false;

  constructor({ program, name, directory, peers, repair, under = [] }: JournalSettings) {
    this.name = name;
    const line = [process.execPath, ...v8Flags, program.path, name, directory, peers];
    const [command, ...args] = [...under, ...line, ...(repair === true ? ['repair'] : [])];
    // One thread, so that system calls are sequential and can be counted.
    const env = { ...process.env, UV_THREADPOOL_SIZE: under.length > 0 ? '1' : '4' };
    this.#process = spawn(command!, args, { env, detached: true });
    this.#process.stdout!.on('data', (bytes: Buffer) => this.#said(bytes.toString()));
    this.#process.stderr!.on('data', (bytes: Buffer) => {
      this.#errors += bytes.toString();
    });
    this.#process.on('close', () => {
      this.#isClosed = true;
    });
    // A killed process does not read any more.
    this.#process.stdin!.on('error', () => {});
  }

  /** False once the process and its wrapper have exited and all their output has been read. */
  get running(): boolean {
    return !this.#isClosed;
  }

  get log(): string {
    return `${this.name}: ${this.endedWith ?? 'did not say why it ended'}\n${this.#errors.slice(-2000)}`;
  }

  /** Which of these words a linearizable read does not find. */
  async lacking(words: readonly string[], limitMs: number): Promise<string> {
    this.#lacks = undefined;
    this.#process.stdin!.write(`has ${words.join(' ')}\n`);
    await until(
      `${this.name} to read`,
      () => {
        if (!this.running) throw new Error(`it has ended: ${this.log}`);
        return this.#lacks !== undefined;
      },
      limitMs,
    );
    return this.#lacks!;
  }

  /** Kills the process and its wrapper, and resolves once they have exited. */
  async kill(): Promise<void> {
    this.killNow();
    await until(`${this.name} to be gone`, () => !this.running);
  }

  killNow(): void {
    if (!this.running) return;
    try {
      process.kill(-this.#process.pid!, 'SIGKILL');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
    }
  }

  #said(text: string): void {
    const lines = (this.#rest + text).split('\n');
    this.#rest = lines.pop()!;
    for (const line of lines) {
      const [what, ...rest] = line.split(' ');
      if (what === 'ack') this.acknowledged.push(rest.join(' '));
      else if (what === 'ready') this.ready = true;
      else if (what === 'ended') this.endedWith = rest.join(' ');
      else if (what === 'lacks') this.#lacks = rest.join(' ');
    }
  }
}
