/** etcd's server and a load by its client, built from the Go module beside this file. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const checkout = fileURLToPath(new URL('../../../', import.meta.url));

const built = new Set<string>();

/** Builds it, which takes minutes once and a moment where Go has it in its cache; answers its path. */
export function goProgram(name: 'server' | 'client'): string {
  const program = join(checkout, '.cache/etcd', name);
  if (built.has(name)) return program;
  const { status, error, stderr } = spawnSync('go', ['build', '-o', program, `./${name}`], {
    // Only TypeScript is copied to dist: the Go module stays where it is.
    cwd: join(checkout, 'bench/etcd/go'),
    encoding: 'utf8',
  });
  if (error !== undefined || status !== 0) {
    const why = error === undefined ? stderr.trim() : 'Go is not installed';
    throw new Error(
      `etcd's ${name} is built from source with Go 1.26 or newer, which failed: ${why}\n` +
        '`--alone` measures without etcd.',
    );
  }
  built.add(name);
  return program;
}
