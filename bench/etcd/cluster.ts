/** Runs a local cluster of Quorate or etcd servers, and measures its CPU and memory use. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Contender } from './contenders.ts';

/** A cluster, with a process for each member. */
export class Cluster {
  readonly contender: Contender;
  readonly ports: readonly number[];
  readonly #commands: readonly (readonly string[])[];
  readonly #children: ChildProcess[] = [];
  readonly #directory: string;

  private constructor(contender: Contender, directory: string, ports: readonly number[]) {
    this.contender = contender;
    this.#directory = directory;
    this.ports = ports.slice(0, ports.length / 2);
    const peers = ports.slice(this.ports.length);
    const all = peers.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();
    this.#commands = this.ports.map((port, at) => {
      const [client, peer] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peers[at]}`];
      return [
        ...contender.command,
        ...['--name', `m${at}`, '--data-dir', join(directory, `m${at}`)],
        ...['--listen-client-urls', client, '--advertise-client-urls', client],
        ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
        ...['--initial-cluster', all],
      ];
    });
  }

  /** Starts a new cluster and waits until all members are healthy. */
  static async start(contender: Contender, members: number): Promise<Cluster> {
    const ports = await freePorts(members * 2);
    const directory = mkdtempSync(join(tmpdir(), 'quorate-bench-etcd-'));
    const cluster = new Cluster(contender, directory, ports);
    running.add(cluster);
    try {
      await cluster.#startAll();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return cluster;
  }

  get name(): string {
    return this.contender.name;
  }

  /** The user and system CPU time of all members, in microseconds. */
  cpuMicros(): number {
    return this.#children
      .map(({ pid }) => microsOf(`/proc/${pid}/stat`))
      .reduce((sum, micros) => sum + micros);
  }

  /** The CPU time of one member's event loop thread, or of its process if it has no event loop. */
  busiestMicros(at: number): number {
    const pid = this.#children[at]!.pid!;
    const thread = this.contender.eventLoop ? `task/${pid}/` : '';
    return microsOf(`/proc/${pid}/${thread}stat`);
  }

  /** Each member's resident memory in MiB: `all` includes mapped files, and `own` does not. */
  memoryMiB(): { readonly all: number; readonly own: number }[] {
    return this.#children.map(({ pid }) => {
      const status = readFileSync(`/proc/${pid}/status`, 'utf8');
      const mib = (field: string): number =>
        Math.round(Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)![1]) / 1024);
      return { all: mib('VmRSS'), own: mib('RssAnon') };
    });
  }

  /** The index of the leader. */
  async leader(): Promise<number> {
    for (let tries = 0; tries < 100; tries++) {
      for (const [at, port] of this.ports.entries()) {
        const url = `http://127.0.0.1:${port}/v3/maintenance/status`;
        const response = await fetch(url, { method: 'POST', body: '{}' });
        const { leader, header } = (await response.json()) as {
          leader?: string;
          header?: { member_id: string };
        };
        if (leader !== undefined && leader === header?.member_id) return at;
      }
      await pause(100);
    }
    throw new Error(`${this.name} has no leader`);
  }

  async leaderPort(): Promise<number> {
    return this.ports[await this.leader()]!;
  }

  /** Sends a signal to one member and returns its PID. */
  signal(at: number, signal: NodeJS.Signals): number {
    const child = this.#children[at]!;
    child.kill(signal);
    return child.pid!;
  }

  /** Stops all members gracefully and starts them again. */
  async restart(): Promise<void> {
    await Promise.all(this.#children.map((_, at) => this.#stopMember(at, 'SIGTERM')));
    await this.#startAll();
  }

  /** Restarts one member, and returns the milliseconds until it serves a read. */
  async restartOne(at: number, read: (port: number) => Promise<boolean>): Promise<number> {
    await this.#stopMember(at, 'SIGTERM');
    const startedMs = performance.now();
    this.#start(at);
    const port = this.ports[at]!;
    while (performance.now() - startedMs < startMsMax) {
      if (await read(port).catch(() => false)) return performance.now() - startedMs;
      await pause(5);
    }
    throw new Error(`${this.name} answers no read after a restart`);
  }

  /** Kills all members and deletes their data. */
  async stop(): Promise<void> {
    await Promise.all(this.#children.map((_, at) => this.#stopMember(at, 'SIGKILL')));
    running.delete(this);
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** A synchronous `stop`, for exit handlers. */
  kill(): void {
    for (const child of this.#children) child.kill('SIGKILL');
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #startAll(): Promise<void> {
    for (const at of this.#commands.keys()) this.#start(at);
    for (const port of this.ports) await this.#untilHealthy(port);
  }

  #start(at: number): void {
    const [program = '', ...args] = this.#commands[at]!;
    this.#children[at] = spawn(program, args, { stdio: 'ignore' });
  }

  async #stopMember(at: number, signal: NodeJS.Signals): Promise<void> {
    const child = this.#children[at]!;
    if (child.exitCode !== null || child.signalCode !== null) return;
    const exited = new Promise((resolve) => child.once('exit', resolve));
    child.kill(signal);
    const timer = setTimeout(() => child.kill('SIGKILL'), stopMsMax);
    await exited;
    clearTimeout(timer);
  }

  async #untilHealthy(port: number): Promise<void> {
    const startedMs = performance.now();
    while (performance.now() - startedMs < startMsMax) {
      const response = await fetch(`http://127.0.0.1:${port}/health`).catch(() => undefined);
      if (response?.status === 200) return;
      await pause(healthMs);
    }
    throw new Error(`${this.name} does not serve on port ${port}`);
  }
}

const startMsMax = 60_000;
const stopMsMax = 20_000;
/** The health polling interval: short enough to time startup, long enough not to add load. */
const healthMs = 25;

/** Running clusters, tracked so that none outlives the benchmark. */
const running = new Set<Cluster>();

export function killClusters(): void {
  for (const cluster of running) cluster.kill();
}

/** User plus system CPU time from a Linux `stat` file, which counts in ticks of 10 ms. */
function microsOf(file: string): number {
  const fields = readFileSync(file, 'utf8').split(') ')[1]!.split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10_000;
}

export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer());
  const ports = await Promise.all(
    servers.map(
      (server) =>
        new Promise<number>((resolve) => {
          server.listen(0, '127.0.0.1', () => resolve((server.address() as { port: number }).port));
        }),
    ),
  );
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  return ports;
}
