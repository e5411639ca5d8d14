/** Runs each workload of the results tables against warmed-up clusters, one at a time. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { profileLines, profileOf } from '../member/profile.ts';
import { Cluster } from './cluster.ts';
import type { Contender } from './contenders.ts';
import { fill } from './fill.ts';
import { clientLoad, h2load, type LoadResult } from './load.ts';
import { manyKeys, paths, txnOf } from './requests.ts';
import { put, type Row, range, type Table } from './rows.ts';
import * as table from './table.ts';
import { Connection } from './unary.ts';

export interface Settings {
  readonly members: number;
  readonly rounds: number;
  /** How long each workload runs in each round. */
  readonly seconds: number;
  readonly folder: string;
  readonly profile: boolean;
}

/**
 * Warm-up before the first write and the first read workload, so that V8 compiles the hot paths.
 */
const warmUpSeconds = 3;
/** Warm-up before each workload, with that workload's requests. */
const settleSeconds = 1;
const profiledFunctions = 20;
const attemptsMax = 3;

/** One workload's median results, for each server that is compared. */
interface RowResult {
  readonly row: Row;
  readonly medians: readonly table.Measured[];
}

export async function measureTables(
  contenders: readonly Contender[],
  tables: readonly Table[],
  settings: Settings,
): Promise<void> {
  const clusters: Cluster[] = [];
  for (const contender of contenders) {
    const cluster = await Cluster.start(contender, settings.members);
    clusters.push(cluster);
    await prepare(
      cluster,
      tables.flatMap(({ rows }) => rows),
    );
  }
  const names = contenders.map(({ name }) => name);
  const all: RowResult[] = [];
  for (const reads of [false, true]) {
    const chosen = tables.filter((each) => each.reads === reads);
    if (chosen.length === 0) continue;
    for (const cluster of clusters) {
      // After a burst of puts, etcd's reads cost twice as much until it is restarted.
      if (reads) await cluster.restart();
      await warmUp(cluster, reads, settings.folder);
    }
    for (const { title, rows } of chosen) {
      console.log(table.heading(title, names, table.loadColumns));
      for (const row of rows) all.push(await measureRow(clusters, row, settings));
    }
  }
  printEventLoops(names, all);
  await Promise.all(clusters.map((cluster) => cluster.stop()));
}

/** Prints the CPU time of the leader's event loop, which bounds the maximum throughput. */
function printEventLoops(names: readonly string[], all: readonly RowResult[]): void {
  const title = 'Event loop of the leader, CPU µs';
  console.log(table.heading(title, names, table.oneColumn));
  for (const { row, medians } of all) {
    const cells = medians.map(({ busiestMicros }) => table.oneCell(busiestMicros));
    const target = { ours: medians[0]!.busiestMicros, most: row.eventLoopTarget, unit: 'µs' };
    console.log(table.line(row.what, cells, table.verdict(target)));
  }
}

/** Writes the keys to be read, and tries each request once, since h2load ignores gRPC errors. */
async function prepare(cluster: Cluster, rows: readonly Row[]): Promise<void> {
  await fill(cluster, 'k', manyKeys);
  await fill(cluster, 'm', 1000);
  const connection = new Connection(await cluster.leaderPort());
  await connection.call(put.path, put.body);
  await connection.call(paths.txn, txnOf('k0000000'));
  for (const { load } of rows) {
    if (load.by === 'h2load') await connection.call(load.path, load.body);
  }
  connection.close();
}

async function warmUp(cluster: Cluster, reads: boolean, folder: string): Promise<void> {
  const { path, body } = reads ? range : put;
  const port = await cluster.leaderPort();
  const until = { seconds: warmUpSeconds };
  await h2load({ port, path, body, connections: 16, streams: 16, until, folder });
}

async function measureRow(
  clusters: readonly Cluster[],
  row: Row,
  settings: Settings,
): Promise<RowResult> {
  const medians = await table.measureInterleaved(clusters, settings.rounds, (each) =>
    measure(each, row, settings),
  );
  const etcd = clusters.findIndex(({ contender }) => !contender.eventLoop);
  const most = row.target ?? medians[etcd]?.cpuMicros;
  const text = table.verdict({ ours: medians[0]!.cpuMicros, most, unit: 'µs' });
  console.log(table.line(row.what, medians.map(table.loadCells), text));
  if (settings.profile) await showProfile(clusters[0]!, row, settings);
  return { row, medians };
}

/**
 * Measures a workload. Retries if the leader changed, because requests then fail or are forwarded.
 */
async function measure(cluster: Cluster, row: Row, settings: Settings): Promise<table.Measured> {
  for (let attempt = 1; ; attempt++) {
    const leader = await cluster.leader();
    const measured = await measureAt(cluster, leader, row, settings);
    if ((await cluster.leader()) === leader) return measured;
    if (attempt === attemptsMax)
      throw new Error(`${cluster.name}: no leader lasts for "${row.what}"`);
  }
}

async function measureAt(
  cluster: Cluster,
  leader: number,
  row: Row,
  settings: Settings,
): Promise<table.Measured> {
  const used = (): readonly [number, number] => [
    cluster.cpuMicros(),
    cluster.busiestMicros(leader),
  ];
  let before = used();
  let after = before;
  const begun = (): void => {
    before = used();
  };
  const done = (): void => {
    after = used();
  };
  const result = await load(row, cluster.ports[leader]!, settings, { begun, done });
  return table.measuredOf(result, after[0] - before[0], after[1] - before[1]);
}

/** Callbacks at the start and end of the measured interval. */
interface IntervalCallbacks {
  readonly begun: () => void;
  readonly done: () => void;
}

async function load(
  { load, connections, streams }: Row,
  port: number,
  { seconds, folder }: Settings,
  callbacks: IntervalCallbacks,
): Promise<LoadResult> {
  const request = { port, connections, streams, warmUpMs: settleSeconds * 1000, seconds };
  switch (load.by) {
    case 'h2load': {
      const { path, body } = load;
      const repeated = { port, path, body, connections, streams, folder };
      await h2load({ ...repeated, until: { seconds: settleSeconds } });
      callbacks.begun();
      const result = await h2load({ ...repeated, until: { seconds } });
      callbacks.done();
      return result;
    }
    case 'many-keys':
    case 'go':
      return clientLoad(load.by, { ...request, kind: load.kind }, callbacks);
    case 'watchers':
      return clientLoad('watchers', { ...request, watchers: load.watchers }, callbacks);
  }
}

/** Prints the leader's CPU profile under a row's load. */
async function showProfile(cluster: Cluster, row: Row, settings: Settings): Promise<void> {
  const leader = await cluster.leader();
  let pid = 0;
  await load(row, cluster.ports[leader]!, settings, {
    begun: () => {
      pid = cluster.signal(leader, 'SIGUSR2');
    },
    done: () => cluster.signal(leader, 'SIGUSR2'),
  });
  const file = join(settings.folder, `profile-${pid}`);
  for (let tries = 0; tries < 100; tries++) {
    await pause(100);
    try {
      const profile = profileOf(JSON.parse(readFileSync(file, 'utf8')), 0);
      console.log(profileLines(profile, profiledFunctions).join('\n'));
      rmSync(file);
      return;
    } catch {
      // The profile file is still missing or incomplete, so poll again.
    }
  }
  console.log('no profile was written');
}
