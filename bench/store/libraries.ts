/** The client libraries of the compared systems, which the first run installs into `.cache/`. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { libraries } from './processes.ts';

const packages = Object.entries({
  bullmq: '6',
  keyv: '6',
  '@keyv/redis': '6',
  pg: '8',
  ioredis: '6',
  redis: '6',
  'connect-redis': '11',
  'rate-limit-redis': '6',
  'rate-limiter-flexible': '11',
  '@dbos-inc/dbos-sdk': '5',
  '@socket.io/redis-streams-adapter': '0.3',
});

function installedVersionOf(name: string): string | undefined {
  const manifest = join(libraries, 'node_modules', name, 'package.json');
  return existsSync(manifest) ? JSON.parse(readFileSync(manifest, 'utf8')).version : undefined;
}

/** Installs the libraries if any is missing or has another version, and prints their versions. */
export function installLibraries(): void {
  if (!packages.every(([name, line]) => installedVersionOf(name)?.startsWith(`${line}.`))) {
    const wanted = packages.map((each) => each.join('@'));
    execFileSync(
      'npm',
      ['install', '--prefix', libraries, '--no-audit', '--ignore-scripts', ...wanted],
      { stdio: 'inherit' },
    );
  }
  console.log(`Node ${process.version}`);
  for (const [name] of packages) console.log(name, installedVersionOf(name));
}
