/** The client libraries of the compared systems, which the first run installs into `.cache/`. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { libraries } from './processes.ts';

const packages = Object.entries({
  bullmq: '5',
  // Only BullMQ 6 can use Postgres.
  'bullmq-6': 'npm:bullmq@6',
  pg: '8',
  ioredis: '5',
  redis: '6',
  'connect-redis': '9',
  'rate-limit-redis': '6',
  'rate-limiter-flexible': '11',
  '@dbos-inc/dbos-sdk': '4',
  '@socket.io/redis-streams-adapter': '0.3',
});
const manifestOf = (name: string): string => join(libraries, 'node_modules', name, 'package.json');

/** Installs the libraries if any is missing, and prints their versions. */
export function installLibraries(): void {
  if (!packages.every(([name]) => existsSync(manifestOf(name)))) {
    const wanted = packages.map((each) => each.join('@'));
    execFileSync(
      'npm',
      ['install', '--prefix', libraries, '--no-audit', '--ignore-scripts', ...wanted],
      { stdio: 'inherit' },
    );
  }
  console.log(`Node ${process.version}`);
  for (const [name] of packages)
    console.log(name, JSON.parse(readFileSync(manifestOf(name), 'utf8')).version);
}
