/** The servers that are compared: this checkout, other checkouts, and current etcd. */
import { spawnSync } from 'node:child_process';
import { basename, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { checkout, goProgram } from './go-programs.ts';
import { worker } from './load.ts';

/** A server implementation to measure: a Quorate checkout, or etcd. */
export interface Contender {
  readonly name: string;
  /** The command that runs one server. etcd-style flags are appended to it. */
  readonly command: readonly string[];
  /** Whether one thread does nearly all the work, which limits throughput on a large machine. */
  readonly eventLoop: boolean;
}

/** @param profiled whether the server starts and stops profiling on SIGUSR2 */
export function quorate(directory: string | undefined, profiled: boolean): Contender {
  const folder = directory === undefined ? checkout : resolve(directory);
  // Profile the unbundled build, because the bundle hides each function's source folder.
  const main = join(folder, profiled ? 'dist/src/cli/main.js' : 'dist/cli/main.js');
  const hook = profiled ? ['--import', pathToFileURL(worker).href] : [];
  return {
    name: directory === undefined ? 'quorate' : basename(folder),
    command: [process.execPath, ...hook, main, 'serve'],
    eventLoop: true,
  };
}

export function etcd(): Contender {
  const program = goProgram('server');
  const [, version] = /etcd Version: (\S+)/.exec(
    spawnSync(program, ['--version'], { encoding: 'utf8' }).stdout,
  )!;
  return { name: `etcd ${version}`, command: [program], eventLoop: false };
}
