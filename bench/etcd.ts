/**
 * Compares our server with etcd, with three members and with one. They alternate within one run,
 * under the same clients: `h2load` repeating one gRPC request, etcd's Go client, and our own
 * clients for many keys and many watchers.
 *
 * Each row reports requests per second, median and p99 latency, and the CPU time of all members per
 * request. CPU time is the most stable metric, so the targets use it. Also measured: cold starts;
 * Kubernetes' API server, if installed; and memory and restart time with a million keys.
 *
 * `npm run bench -- etcd [OPTIONS]`
 *
 * - `--only TEXT` the row with that name, or else all rows whose name contains it; repeatable
 * - `--ours DIR` also measure another built checkout, to compare before and after; repeatable
 * - `--alone` skip etcd, and its Go client unless `--only` selects that
 * - `--rounds N`, `--seconds N` the number of rounds, and the duration of a row in each
 * - `--keys N` the key count instead of a million; 0 skips that measurement
 * - `--short` run everything once and briefly, as a smoke test
 * - `--profile` print our leader's CPU profile for each row, by folder and function
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { killClusters } from './etcd/cluster.ts';
import { measureColdStart } from './etcd/cold-start.ts';
import { etcd, quorate } from './etcd/contenders.ts';
import { measureKubernetes } from './etcd/kubernetes.ts';
import { measureLarge } from './etcd/large.ts';
import { endClients } from './etcd/load.ts';
import { sizes } from './etcd/rows.ts';
import { measureTables } from './etcd/running.ts';

const { values } = parseArgs({
  options: {
    only: { type: 'string', multiple: true, default: [] },
    ours: { type: 'string', multiple: true, default: [] },
    alone: { type: 'boolean', default: false },
    rounds: { type: 'string' },
    seconds: { type: 'string' },
    keys: { type: 'string' },
    short: { type: 'boolean', default: false },
    profile: { type: 'boolean', default: false },
  },
});
const { only, short, profile } = values;
const rounds = Number(values.rounds ?? (short ? 1 : 3));
const seconds = Number(values.seconds ?? (short ? 1 : 4));
const keys = Number(values.keys ?? (short ? 20_000 : 1_000_000));

const coldStartRows = { 'young, one member': 1, 'young, three members': 3 };
const kubernetes = 'kubernetes';
const large = 'a million keys';
const names = [
  ...sizes.flatMap(({ tables }) => tables).flatMap(({ rows }) => rows.map(({ what }) => what)),
  ...Object.keys(coldStartRows),
  kubernetes,
  large,
];

/** The names of the selected rows. */
function chosen(): ReadonlySet<string> {
  if (only.length === 0)
    return new Set(names.filter((name) => !(values.alone && name.endsWith('Go client'))));
  return new Set(
    only.flatMap((text) => {
      const found = names.includes(text) ? [text] : names.filter((name) => name.includes(text));
      if (found.length === 0) throw new Error(`"${text}" is in none of: ${names.join('; ')}`);
      return found;
    }),
  );
}

const folder = mkdtempSync(join(tmpdir(), 'quorate-bench-'));
process.once('exit', () => {
  endClients();
  killClusters();
  rmSync(folder, { recursive: true, force: true });
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));

const wanted = chosen();
// The server processes inherit this variable.
if (profile) process.env.QUORATE_BENCH_PROFILE = join(folder, 'profile');
const builds = [undefined, ...values.ours];
const peers = values.alone ? [] : [etcd()];
const contenders = [...builds.map((build) => quorate(build, false)), ...peers];
const underLoad = [...builds.map((build) => quorate(build, profile)), ...peers];

for (const [name, members] of Object.entries(coldStartRows)) {
  if (wanted.has(name)) await measureColdStart(contenders, { members, rounds, folder });
}
for (const { members, tables } of sizes) {
  const chosenTables = tables
    .map((table) => ({ ...table, rows: table.rows.filter(({ what }) => wanted.has(what)) }))
    .filter(({ rows }) => rows.length > 0);
  if (chosenTables.length === 0) continue;
  await measureTables(underLoad, chosenTables, { members, rounds, seconds, folder, profile });
}
if (wanted.has(kubernetes)) await measureKubernetes(contenders, { rounds, folder });
if (wanted.has(large) && keys > 0) await measureLarge(contenders, { count: keys, rounds });
