/** A network namespace for one test, in which programs can use their default addresses and ports. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { onTestFinished } from 'vitest';

/** Why this process cannot make namespaces; empty if it can. */
export function namespacesMissing(): string {
  const { status } = spawnSync('unshare', ['--net', 'ip', 'link', 'set', 'lo', 'up']);
  return status === 0 ? '' : 'needs the right to make network namespaces, and iproute2';
}

/** A shell command that was started in a namespace. */
export class Job {
  /** Standard output and standard error so far. */
  output = '';
  stdout = '';
  /** Resolves with the exit code, or null after a signal. */
  readonly ended: Promise<number | null>;
  readonly #process: ChildProcess;

  constructor(process: ChildProcess) {
    this.#process = process;
    process.stdout!.on('data', (bytes) => {
      this.stdout += bytes;
      this.output += bytes;
    });
    process.stderr!.on('data', (bytes) => {
      this.output += bytes;
    });
    this.ended = once(process, 'close').then(([code]) => code);
  }

  get isRunning(): boolean {
    return this.#process.exitCode === null && this.#process.signalCode === null;
  }

  /** Signals the command's process group, as a terminal does, and waits for the end. */
  stop(signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    if (this.isRunning) process.kill(-this.#process.pid!, signal);
    return this.ended;
  }
}

export class Namespace {
  /** The process that keeps the namespace. */
  readonly pid: number;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(pid: number, env: NodeJS.ProcessEnv) {
    this.pid = pid;
    this.#env = env;
  }

  /** Makes a namespace with only loopback. It and its jobs end with the test. */
  static async create(env: NodeJS.ProcessEnv = {}): Promise<Namespace> {
    const keeper = spawn('unshare', ['--net', 'sh', '-c', 'ip link set lo up; echo; exec cat']);
    onTestFinished(() => void keeper.kill('SIGKILL'));
    await once(keeper.stdout, 'data');
    return new Namespace(keeper.pid!, { PATH: process.env.PATH, ...env });
  }

  start(command: string): Job {
    const words = [`--net=/proc/${this.pid}/ns/net`, 'bash', '--norc', '-c', command];
    const job = new Job(spawn('nsenter', words, { env: this.#env, detached: true }));
    onTestFinished(async () => void (await job.stop()));
    return job;
  }

  /** Resolves with the command's standard output. Rejects if it fails. */
  async run(command: string): Promise<string> {
    const job = this.start(command);
    const code = await job.ended;
    if (code !== 0) throw new Error(`\`${command}\` ended with ${code}:\n${job.output}`);
    return job.stdout;
  }
}
