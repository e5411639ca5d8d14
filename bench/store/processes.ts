/** Runs three application processes and the servers that they use, on fresh data. */
import { type ChildProcess, execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { freePorts } from '../../test/processes/ports.ts';
import { profileLines } from '../member/profile.ts';
import { flags, profiling } from './flags.ts';
import type { Reply, Setup } from './protocol.ts';
import { startRelay } from './relay.ts';
import { serversReady, startServers } from './servers.ts';

/** Sends each process its command. With `--profile`, a call that gives a `row` name is profiled. */
export type Run<WorkerCommand> = (
  commandOf: (at: number) => WorkerCommand,
  row?: string,
) => Promise<Reply[]>;
export type Subject = Pick<Setup, 'contender' | 'build' | 'recover'> & {
  readonly hasZones?: boolean;
};

export interface Processes {
  /** The CPU time that the measured system's servers have used so far. */
  serverCpuMs(): number;
  /** That of the applications and Redis, without the 10 ms steps. It leaves out child processes and ended threads. */
  exactCpuMs(): number;
  /** The resident memory of the applications and servers together. */
  residentMib(): number;
  /** Excludes an application from later commands, so that the caller can kill or pause it. */
  detach(at: number): ChildProcess;
}

export const libraries = resolve('.cache/bench-store');
/** The summaries that `--profile` has collected. */
export const profiles: string[] = [];

export function total(replies: readonly Reply[], field: 'count' | 'cpuMs'): number {
  return replies.reduce((sum, reply) => sum + reply[field], 0);
}

/** The rate of `field` per second, for all processes together. */
export function rateOf(replies: readonly Reply[], field: 'count' | 'cpuMs' = 'count'): number {
  return (1000 * total(replies, field)) / Math.max(...replies.map(({ elapsedMs }) => elapsedMs));
}

export async function withProcesses<WorkerCommand, Result>(
  worker: URL,
  { contender, build, recover, hasZones = false }: Subject,
  use: (run: Run<WorkerCommand>, processes: Processes) => Promise<Result>,
): Promise<Result> {
  // The kernel would write a preceding build or installation back during the first measurement.
  execFileSync('sync');
  const directory = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
  const free = await freePorts(hasZones ? 6 : 3);
  const [ports, remotePorts] = [free.slice(0, 3), free.slice(-3)];
  const relays = await Promise.all(
    free.slice(3).map((from, at) => startRelay({ from, to: ports[at]! })),
  );
  const setup = { contender, build, recover, directory, libraries, ports, remotePorts };
  const isOurs =
    (contender === 'quorate' || contender === 'etcd' || (contender === 'fixed' && flags.fixed)) &&
    build === undefined;
  const servers = startServers(setup);
  const exits = servers.map((server) => once(server, 'exit'));
  const apps: ChildProcess[] = [];
  const detached: ChildProcess[] = [];
  const processes: Processes = {
    serverCpuMs: () => servers.reduce((sum, { pid }) => sum + cpuMsOf(pid!), 0),
    exactCpuMs: () => [...apps, ...servers].reduce((sum, { pid }) => sum + threadsCpuMsOf(pid!), 0),
    residentMib: () => [...apps, ...servers].reduce((sum, { pid }) => sum + residentMibOf(pid!), 0),
    detach(at) {
      // Stop treating an exit of this process as a failure of the benchmark.
      void exits.splice(servers.length + at, 1);
      detached.push(...apps.splice(at, 1));
      return detached.at(-1)!;
    },
  };
  const replyOf = (app: ChildProcess): Promise<Reply> =>
    Promise.race([
      once(app, 'message').then(([reply]) => reply),
      Promise.race(exits).then(() =>
        Promise.reject(new Error(`a process of "${contender}" exited`)),
      ),
    ]);
  try {
    await serversReady(setup);
    for (const at of [0, 1, 2]) apps.push(fork(worker, [JSON.stringify({ ...setup, at })]));
    exits.push(...apps.map((app) => once(app, 'exit')));
    await Promise.all(apps.map(replyOf));
    return await use(async (commandOf, row) => {
      const profiled = profiling && isOurs && row !== undefined;
      for (const [at, app] of apps.entries()) app.send({ order: commandOf(at), profiled });
      const replies = await Promise.all(apps.map(replyOf));
      const { profile } = replies.reduce((a, b) => (a.cpuMs > b.cpuMs ? a : b));
      if (profile !== undefined) profiles.push(`${row}: ${profileLines(profile, 15).join('\n')}`);
      return replies;
    }, processes);
  } finally {
    for (const app of [...apps, ...detached]) app.kill('SIGKILL');
    // SIGQUIT lets Postgres stop its child processes, which SIGKILL would leave running.
    for (const server of servers) server.kill(contender === 'postgres' ? 'SIGQUIT' : 'SIGKILL');
    for (const relay of relays) relay.close();
    await Promise.allSettled(exits);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/**
 * User and system time, which Linux reports in hundredths of a second. It includes child processes, running
 * or ended, because Postgres does its work in those.
 */
export function cpuMsOf(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
  const ownAndEndedMs = fields.slice(11, 15).reduce((sum, field) => sum + 10 * Number(field), 0);
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
  return [...children].reduce(
    (sum, child) => sum + unlessEnded(() => cpuMsOf(Number(child))),
    ownAndEndedMs,
  );
}

function threadsCpuMsOf(pid: number): number {
  const cpuNsOf = (thread: string) =>
    Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10);
  return readdirSync(`/proc/${pid}/task`).reduce(
    (sum, thread) => sum + unlessEnded(() => cpuNsOf(thread)) / 1e6,
    0,
  );
}

/** A child or a thread can end while it is being read. */
function unlessEnded(read: () => number): number {
  try {
    return read();
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ESRCH') return 0;
    throw error;
  }
}

function residentMibOf(pid: number): number {
  return Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))![1]) / 1024;
}
