/**
 * `quorate/store` against its peers: three application processes with 32 calls in flight each.
 *
 * `npm run bench -- store [--only REGEX] [--ms N] [--scale FRACTION] [--profile]`. `--only` matches the
 * operations and the scenarios `groups`, `steps`, `broadcasts`, `sleeping`, `backlog` and `etcd`.
 * `--scale` shrinks the backlogs. `--profile` prints where Quorate's busiest process spends its time in
 * each row, which lowers its rates.
 *
 * Needs `redis-server`, `etcd` and Postgres. The first run installs the peers' libraries into `.cache/`.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { libraries, profiles } from './store/fleet.ts';
import { printOperations } from './store/operations.ts';
import { printScenarios } from './store/scenarios.ts';
import { postgresTool } from './store/servers.ts';

const packages = Object.entries({
  bullmq: '5',
  ioredis: '5',
  'rate-limiter-flexible': '11',
  '@dbos-inc/dbos-sdk': '4',
  '@socket.io/redis-streams-adapter': '0.3',
});
const manifestOf = (name: string): string => join(libraries, 'node_modules', name, 'package.json');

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
for (const server of ['redis-server', 'etcd', postgresTool('postgres')]) {
  const { error, stdout } = spawnSync(server, ['--version'], { encoding: 'utf8' });
  console.log(
    error === undefined ? stdout.split('\n')[0] : `${server} is missing, so its rows will fail`,
  );
}
console.log();
await printOperations();
await printScenarios();
for (const profile of profiles) console.log(`\n${profile}`);
