/**
 * `quorate/store` against its alternatives: three application processes, each with 32 calls in
 * flight. Quorate runs as the guides recommend, with `cluster` and one schedule.
 *
 * `npm run bench -- store [--only REGEX] [--ms N] [--scale FRACTION] [--profile]`. `--only` matches the
 * operations and the scenarios `groups`, `steps`, `broadcasts`, `sleeping`, `backlog` and `etcd`.
 * `--scale` shrinks the backlogs. `--profile` prints where Quorate's busiest process spends its time in
 * each row, which lowers its rates. `--against DIR` runs the operations on another built checkout
 * instead of fixed members, which tells a regression from a different machine. It runs them twice, so
 * that each build starts first once. `--rounds N` sets how often the systems take turns on each operation.
 *
 * Needs `redis-server`, `etcd` and Postgres. The first run installs the peers' libraries into `.cache/`.
 */
import { spawnSync } from 'node:child_process';
import { installLibraries } from './store/libraries.ts';
import { printOperations } from './store/operations.ts';
import { profiles } from './store/processes.ts';
import { printScenarios } from './store/scenarios.ts';
import { postgresTool } from './store/servers.ts';

installLibraries();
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
