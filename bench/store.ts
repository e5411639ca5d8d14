/**
 * Scenarios of `quorate/store` against its alternatives: three application processes, each with 32 calls in
 * flight. Quorate runs as the guides recommend, with `cluster`, `secret` and one schedule.
 *
 * `npm run bench -- store [--only REGEX] [--ms N] [--scale FRACTION] [--profile]`. `--only` matches
 * `groups`, `steps`, `broadcasts`, `sleeping`, `backlog` and `etcd`. `--scale` shrinks the backlogs.
 * `--profile` prints where Quorate's busiest process spends its time in each row, which lowers its rates.
 *
 * Needs `redis-server`, `etcd` and Postgres. The first run installs the peers' libraries into `.cache/`.
 */
import { installLibraries } from './store/libraries.ts';
import { profiles } from './store/processes.ts';
import { printScenarios } from './store/scenarios.ts';
import { postgresTool, printVersions } from './store/servers.ts';

installLibraries();
printVersions(['redis-server', 'etcd', postgresTool('postgres')]);
await printScenarios();
for (const profile of profiles) console.log(`\n${profile}`);
