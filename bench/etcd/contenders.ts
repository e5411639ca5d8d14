/** What is measured side by side: this checkout, others of ours, and etcd as it is today. */
import { spawnSync } from 'node:child_process';
import { basename, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { checkout, goProgram } from './go-programs.ts';
import { worker } from './load.ts';

/** One kind of server. */
export interface Contender {
  readonly name: string;
  /** What runs one server, with etcd's flags behind it. */
  readonly command: readonly string[];
  /** One thread does nearly all of its work, and is where a large machine ends. */
  readonly eventLoop: boolean;
}

/** @param profiled whether the server takes profiles when it gets a SIGUSR2 */
export function quorate(directory: string | undefined, profiled: boolean): Contender {
  const folder = directory === undefined ? checkout : resolve(directory);
  // The bundle does not tell of which folder a function is.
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
