/** Starts the servers of the compared systems, on loopback and in a temporary directory. */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { chownSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../test/processes/waiting.ts';
import type { Setup } from './protocol.ts';

type ServerSetup = Pick<Setup, 'contender' | 'ports' | 'directory'>;

export function printVersions(servers: readonly string[]): void {
  for (const server of servers) {
    const { error, stdout } = spawnSync(server, ['--version'], { encoding: 'utf8' });
    console.log(
      error === undefined ? stdout.split('\n')[0] : `${server} is missing, so its rows will fail`,
    );
  }
  console.log();
}

export function startServers(setup: ServerSetup): ChildProcess[] {
  const { contender } = setup;
  if (contender === 'synced' || contender === 'single') return startRedis(setup);
  if (contender === 'postgres') return [startPostgres(setup)];
  return contender === 'etcd' ? [startEtcd(setup)] : [];
}

/** Waits only for Postgres: the Redis and etcd clients retry until their server is up. */
export async function serversReady({ contender, ports }: ServerSetup): Promise<void> {
  if (contender !== 'postgres') return;
  const flags = ['-h', '127.0.0.1', '-p', `${ports[0]}`];
  await until('Postgres', () => spawnSync(postgresTool('pg_isready'), flags).status === 0);
}

/**
 * Starts Redis. The contender `synced` is a primary with two replicas and `appendfsync always`;
 * `single` is one server with default settings.
 */
function startRedis({ contender, ports, directory }: ServerSetup): ChildProcess[] {
  const count = contender === 'synced' ? 3 : 1;
  return ports.slice(0, count).map((port, at) => {
    const own = join(directory, `redis-${at}`);
    mkdirSync(own);
    const flags = [
      '--bind',
      '127.0.0.1',
      '--port',
      `${port}`,
      '--dir',
      own,
      '--repl-diskless-sync-delay',
      '0',
    ];
    if (count > 1) flags.push('--save', '', '--appendonly', 'yes', '--appendfsync', 'always');
    if (at > 0) flags.push('--replicaof', '127.0.0.1', `${ports[0]}`);
    return spawn('redis-server', flags, { stdio: 'ignore' });
  });
}

function startEtcd({ ports, directory }: ServerSetup): ChildProcess {
  const [client, peer] = ports.map((port) => `http://127.0.0.1:${port}`);
  const flags = [
    `--data-dir=${join(directory, 'etcd')}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  ];
  return spawn('etcd', flags, { stdio: 'ignore' });
}

/** One server with Postgres's defaults, which sync every commit. It refuses to run as root. */
function startPostgres({ ports, directory }: ServerSetup): ChildProcess {
  const nobody = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;
  if (nobody !== undefined) chownSync(directory, nobody.uid, nobody.gid);
  const options = { ...nobody, cwd: directory };
  execFileSync(
    postgresTool('initdb'),
    ['-D', 'data', '-U', 'postgres', '-A', 'trust', '--no-sync'],
    options,
  );
  const flags = ['-D', 'data', '-h', '127.0.0.1', '-p', `${ports[0]}`, '-k', directory];
  return spawn(postgresTool('postgres'), flags, { ...options, stdio: 'ignore' });
}

export const hasPostgres = (): boolean =>
  spawnSync(postgresTool('postgres'), ['--version']).status === 0;

/** Debian does not put the server's programs on the PATH. */
export function postgresTool(name: string): string {
  const debian = '/usr/lib/postgresql';
  const paths = existsSync(debian)
    ? readdirSync(debian).map((version) => join(debian, version, 'bin', name))
    : [];
  return paths.findLast((path) => existsSync(path)) ?? name;
}
