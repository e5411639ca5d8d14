/** Debian's etcdctl, run as a user would. */
import { type ChildProcess, spawn } from 'node:child_process';
import { until } from '../processes/waiting.ts';

export interface Ran {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

/** Runs etcdctl against the given endpoints. */
export class Etcdctl {
  readonly flags: readonly string[];

  constructor(endpoints: readonly string[], flags: readonly string[] = []) {
    // The dial timeout, 2 s by default, also limits a login.
    const common = ['--command-timeout=30s', '--dial-timeout=30s', ...flags];
    this.flags = endpoints.length === 0 ? flags : [`--endpoints=${endpoints.join()}`, ...common];
  }

  /** Returns a copy with extra flags, such as `--user`. */
  with(...flags: readonly string[]): Etcdctl {
    return new Etcdctl([], [...this.flags, ...flags]);
  }

  start(args: readonly string[]): ChildProcess {
    return spawn('etcdctl', [...this.flags, ...args], {
      env: { ...process.env, ETCDCTL_API: '3' },
    });
  }

  /** Runs a command to completion, with `input` as its stdin. */
  try(args: readonly string[], input = ''): Promise<Ran> {
    const child = this.start(args);
    let [out, err] = ['', ''];
    child.stdout!.on('data', (bytes: Buffer) => {
      out += bytes.toString('latin1');
    });
    child.stderr!.on('data', (bytes: Buffer) => {
      err += bytes.toString('latin1');
    });
    // The process may exit before reading its input.
    child.stdin!.on('error', () => {});
    child.stdin!.end(input);
    return new Promise((resolve) => child.once('close', (code) => resolve({ code, out, err })));
  }

  /** Runs a command that must succeed, and returns its output. */
  async run(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.try(args);
    if (code !== 0) throw new Error(`etcdctl ${args.join(' ')}: ${err}${out}`);
    return out;
  }

  /** Runs a command that must fail, and returns its error output. */
  async fail(...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.try(args);
    if (code === 0) throw new Error(`etcdctl ${args.join(' ')} has succeeded: ${out}`);
    return err;
  }

  /** Starts a command that runs until it is stopped. */
  follow(...args: readonly string[]): Following {
    return new Following(this.start(args));
  }
}

/** A long-running command. */
export class Following {
  out = '';
  readonly #child: ChildProcess;

  constructor(child: ChildProcess) {
    this.#child = child;
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.on('data', (bytes: Buffer) => {
        this.out += bytes.toString('latin1');
      });
    }
  }

  get running(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  async says(what: string | RegExp): Promise<this> {
    await until(`"${what}" among:\n${this.out}`, () =>
      typeof what === 'string' ? this.out.includes(what) : what.test(this.out),
    );
    return this;
  }

  type(text: string): void {
    this.#child.stdin!.write(text);
  }

  async stop(signal: NodeJS.Signals = 'SIGINT'): Promise<string> {
    if (this.running) {
      const closed = new Promise((resolve) => this.#child.once('close', resolve));
      this.#child.kill(signal);
      await closed;
    }
    return this.out;
  }
}
