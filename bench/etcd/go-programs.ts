/** Builds etcd's server and a load generator that uses its client, from the Go module in go/. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const checkout = fileURLToPath(new URL('../../../', import.meta.url));

const built = new Set<string>();

/** Builds the program and returns its path. It takes minutes unless Go has it cached. */
export function goProgram(name: 'server' | 'client'): string {
  const program = join(checkout, '.cache/etcd', name);
  if (built.has(name)) return program;
  const { status, error, stderr } = spawnSync('go', ['build', '-o', program, `./${name}`], {
    // dist/ contains only compiled TypeScript, so build from the source tree.
    cwd: join(checkout, 'bench/etcd/go'),
    encoding: 'utf8',
  });
  if (error !== undefined || status !== 0) {
    const why = error === undefined ? stderr.trim() : 'Go is not installed';
    throw new Error(
      `etcd's ${name} is built from source with Go 1.27 or newer, which failed: ${why}\n` +
        '`--alone` measures without etcd.',
    );
  }
  built.add(name);
  return program;
}
