/** Runs etcd, by default Debian's 3.4, in its own process and directory, on free ports. */
import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';

/** Whether this machine has etcd and etcdctl. */
export function hasEtcd(): boolean {
  const asks = [
    ['etcd', '--version'],
    ['etcdctl', 'version'],
  ] as const;
  return asks.every(([name, arg]) => spawnSync(name, [arg]).status === 0);
}

/** The path of a program of etcd 3.7, which is built first if necessary. */
export async function etcd37(program: 'server' | 'etcdctl' | 'etcdutl'): Promise<string> {
  const root = join(import.meta.dirname, '../..');
  const path = join(root, '.cache/etcd-3.7', program);
  if (!existsSync(path))
    await promisify(execFile)(process.execPath, [join(root, 'scripts/build-etcd.mjs')]);
  return path;
}

export class EtcdProcess {
  readonly endpoint: string;
  readonly port: number;
  readonly directory: string;
  readonly #process: ChildProcess;
  #log = '';

  private constructor(
    ports: readonly [number, number],
    directory: string,
    [program, ...args]: string[],
  ) {
    const [client, peer] = ports;
    this.port = client;
    this.endpoint = `127.0.0.1:${client}`;
    this.directory = directory;
    const clientUrl = `${args.includes('--cert-file') ? 'https' : 'http'}://${this.endpoint}`;
    const peerUrl = `http://127.0.0.1:${peer}`;
    this.#process = spawn(program!, [
      ...['--name', 'real', '--data-dir', join(directory, 'data')],
      ...['--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--initial-cluster', `real=${peerUrl}`],
      ...args,
    ]);
    for (const stream of [this.#process.stdout!, this.#process.stderr!]) {
      stream.on('data', (bytes: Buffer) => {
        this.#log = (this.#log + bytes.toString()).slice(-20_000);
      });
    }
  }

  /** @param directory may contain a `data` directory to start from, such as a restored snapshot */
  static async start(
    directory = newDirectory(),
    args: string[] = [],
    program = 'etcd',
  ): Promise<EtcdProcess> {
    const ports = (await freePorts(2)) as [number, number];
    const started = new EtcdProcess(ports, directory, [program, ...args]);
    await until('etcd to serve', () => {
      if (started.#process.exitCode !== null) throw new Error(`etcd has ended:\n${started.#log}`);
      return started.#log.includes('ready to serve client requests');
    });
    return started;
  }

  /** Stops the process and removes its directory. */
  async stop(): Promise<void> {
    const ended = new Promise((resolve) => this.#process.once('exit', resolve));
    if (this.#process.exitCode === null) {
      this.#process.kill('SIGKILL');
      await ended;
    }
    rmSync(this.directory, { recursive: true, force: true });
  }
}

export function newDirectory(): string {
  return mkdtempSync(join(tmpdir(), 'quorate-etcd-'));
}
