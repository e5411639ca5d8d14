/** JavaScript runtimes for Linux, fetched from npm into a test project. */
import { chmodSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NewProject } from './new-project.ts';

export interface Runtime {
  readonly command: string;
  /** The arguments before the script. */
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

const { engines } = JSON.parse(
  readFileSync(new URL('../../package.json', import.meta.url), 'utf8'),
);
export const oldestNodeVersion = `${engines.node.replace('>=', '')}.0.0`;

export function node(project: NewProject, version: string): Runtime {
  const folder = project.unpack(`node-${process.platform}-${process.arch}@${version}`);
  return { command: join(folder, 'bin', 'node'), args: [] };
}

export function bun(project: NewProject): Runtime {
  const arch = process.arch === 'arm64' ? 'aarch64' : process.arch;
  const command = join(project.unpack(`@oven/bun-linux-${arch}@1.5.0`), 'bin', 'bun');
  return { command, args: ['--no-install'], env: { DO_NOT_TRACK: '1' } };
}

export function deno(project: NewProject): Runtime {
  const folder = project.unpack(`@deno/linux-${process.arch}-glibc@2.9.10`);
  const command = join(folder, 'deno');
  chmodSync(command, 0o755);
  const env = { DENO_NO_UPDATE_CHECK: '1', DENO_DIR: join(folder, 'cache') };
  return { command, args: ['run', '-A', '--no-lock', '--cached-only'], env };
}
