/** Runs members of the built `quorate serve` in separate processes. */
import { type ChildProcess, spawn } from 'node:child_process';
import { rmSync } from 'node:fs';
import path, { join } from 'node:path';
import { freePorts } from '../processes/ports.ts';
import { v8Flags } from '../processes/v8-flags.ts';
import { until } from '../processes/waiting.ts';
import { newDirectory } from './etcd-process.ts';

const programPath = path.resolve(import.meta.dirname, '../../dist/cli/main.js');

/** Makes a process print the memory of its reachable objects and buffers on SIGUSR2. */
const memoryReport = `process.on('SIGUSR2', () => {
  gc();
  gc();
  const { heapUsed, external } = process.memoryUsage();
  console.error('live bytes: ' + (heapUsed + external) + ';');
})`;
export const reportingMemory = [
  '--expose-gc',
  '--import',
  `data:text/javascript,${encodeURIComponent(memoryReport)}`,
];

export class QuorateProcess {
  readonly name: string;
  readonly endpoint: string;
  readonly args: readonly string[];
  readonly #nodeFlags: readonly string[];
  readonly #program: string;
  #child: ChildProcess;
  #log = '';
  /** Resolves once the process has ended and its output is complete. */
  #closed: Promise<unknown> = Promise.resolve();

  constructor(
    name: string,
    endpoint: string,
    args: readonly string[],
    nodeFlags: readonly string[] = [],
    program = programPath,
  ) {
    this.#program = program;
    this.#nodeFlags = nodeFlags;
    this.name = name;
    this.endpoint = endpoint;
    this.args = args;
    this.#child = this.#spawn();
  }

  /** The tail of the process's output. */
  get log(): string {
    return this.#log;
  }

  get pid(): number {
    return this.#child.pid!;
  }

  get running(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  get port(): number {
    return Number(this.endpoint.split(':').at(-1));
  }

  async ready(): Promise<this> {
    await until(`${this.name} to serve`, () => {
      if (!this.running) throw new Error(`${this.name} has ended:\n${this.#log}`);
      return this.#log.includes('ready to serve client requests');
    });
    return this;
  }

  /** The memory in use after a garbage collection. It needs {@link reportingMemory}, and clears the log. */
  async liveMiB(): Promise<number> {
    const report = () => /live bytes: (\d+);/.exec(this.#log);
    this.#log = '';
    this.#child.kill('SIGUSR2');
    await until(`${this.name} to report its memory`, () => report() !== null);
    return Number(report()![1]) / 2 ** 20;
  }

  /** Restarts the process with the same command line. */
  restart(): Promise<this> {
    this.#log = '';
    this.#child = this.#spawn();
    return this.ready();
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    if (this.running) this.#child.kill(signal);
    await this.#closed;
    return this.#child.exitCode;
  }

  #spawn(): ChildProcess {
    const env = { PATH: process.env.PATH };
    const args = [...v8Flags, ...this.#nodeFlags, this.#program, 'serve', ...this.args];
    const child = spawn(process.execPath, args, { env });
    for (const stream of [child.stdout!, child.stderr!]) {
      stream.on('data', (bytes: Buffer) => {
        this.#log = (this.#log + bytes.toString()).slice(-50_000);
      });
    }
    this.#closed = new Promise((resolve) => child.once('close', resolve));
    return child;
  }
}

/** A cluster whose members share one parent directory. */
export class QuorateCluster {
  readonly members: QuorateProcess[] = [];
  readonly directory = newDirectory();
  readonly #peers: string[] = [];
  #electionFlags: readonly string[] = [];
  #nodeFlags: readonly string[] = [];
  #programs: readonly (string | undefined)[] = [];

  /** @param programs the CLI of each member that runs another build */
  static async start(
    count: number,
    flags: readonly string[] = [],
    nodeFlags: readonly string[] = [],
    programs: readonly (string | undefined)[] = [],
  ): Promise<QuorateCluster> {
    const cluster = new QuorateCluster();
    cluster.#programs = programs;
    cluster.#nodeFlags = nodeFlags;
    cluster.#electionFlags = flags.filter((flag) => flag.startsWith('--election-timeout='));
    const ports = await freePorts(2 * count);
    const scheme = flags.includes('--cert-file') ? 'https' : 'http';
    for (let i = 0; i < count; i++) {
      cluster.#peers.push(`m${i + 1}=http://127.0.0.1:${ports[2 * i + 1]}`);
    }
    for (let i = 0; i < count; i++) {
      const [client, peer] = [ports[2 * i]!, ports[2 * i + 1]!];
      cluster.members.push(
        cluster.#member(`m${i + 1}`, { client, peer, scheme, state: 'new', flags }),
      );
    }
    try {
      await Promise.all(cluster.members.map((member) => member.ready()));
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get endpoints(): string[] {
    return this.members.map(({ endpoint }) => endpoint);
  }

  get urls(): string[] {
    return this.endpoints.map((endpoint) => `http://${endpoint}`);
  }

  /** Starts a member that was added with `member add` for this peer URL. */
  join(name: string, ports: { readonly client: number; readonly peer: number }): QuorateProcess {
    this.#peers.push(`${name}=http://127.0.0.1:${ports.peer}`);
    const flags = this.#electionFlags;
    const member = this.#member(name, { ...ports, scheme: 'http', state: 'existing', flags });
    this.members.push(member);
    return member;
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map((member) => member.stop('SIGKILL')));
    rmSync(this.directory, { recursive: true, force: true });
  }

  #member(
    name: string,
    init: {
      readonly client: number;
      readonly peer: number;
      readonly scheme: string;
      readonly state: string;
      readonly flags: readonly string[];
    },
  ): QuorateProcess {
    const { client, peer, scheme, state, flags } = init;
    const clientUrl = `${scheme}://127.0.0.1:${client}`;
    const peerUrl = `http://127.0.0.1:${peer}`;
    const args = [
      ...['--name', name, '--data-dir', join(this.directory, name)],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', this.#peers.join(), '--initial-cluster-state', state],
      ...flags,
    ];
    return new QuorateProcess(
      name,
      `127.0.0.1:${client}`,
      args,
      this.#nodeFlags,
      this.#programs[this.members.length],
    );
  }
}
