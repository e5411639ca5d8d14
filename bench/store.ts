/**
 * `quorate/store` against its alternatives: three application processes, each with 32 calls in
 * flight. Quorate runs as the guides recommend, with `cluster`, `secret` and one schedule.
 *
 * `npm run bench -- store [--only REGEX] [--ms N] [--scale FRACTION] [--profile]`. `--only` matches the
 * operations and the scenarios `groups`, `steps`, `broadcasts`, `sleeping`, `backlog` and `etcd`.
 * `--scale` shrinks the backlogs. `--profile` prints where Quorate's busiest process spends its time in
 * each row, which lowers its rates. `--against DIR` compares the operations, and a machine's commands,
 * with another built checkout instead, which tells a regression from a different machine. It runs them twice, so that each build
 * starts first once. `--rounds N` sets how often the systems take turns on each operation.
 *
 * Needs `redis-server`, `etcd` and Postgres. The first run installs the peers' libraries into `.cache/`.
 */
import { installLibraries } from './store/libraries.ts';
import { printOperations } from './store/operations.ts';
import { profiles } from './store/processes.ts';
import { printScenarios } from './store/scenarios.ts';
import { postgresTool, printVersions } from './store/servers.ts';

installLibraries();
printVersions(['redis-server', 'etcd', postgresTool('postgres')]);
await printOperations();
await printScenarios();
for (const profile of profiles) console.log(`\n${profile}`);
