/**
 * Twenty clients of a cluster whose leader is killed repeatedly, each time after a hundred more
 * responses. Occasionally a process that holds a lock is paused for longer than its lease.
 */
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { connectStore, json, type Store } from '../../../src/store.ts';
import { QuorateCluster } from '../../etcd/quorate-process.ts';
import { Program } from '../../processes/program.ts';
import { until } from '../../processes/waiting.ts';
import { sized } from '../../soak/sized.ts';
import { all } from '../support/virtual-cluster.ts';

const script = fileURLToPath(new URL('../support/programs/clients.mjs', import.meta.url));
const kills = sized({ short: 3, full: 10 });
const answersBetween = 100;
/** A generous timeout: on a busy machine the cluster responds only about ten times a second. */
const slowMs = 180_000;

/** A client's final report: the revisions that it wrote, and those that it received. */
interface Report {
  readonly who: string;
  readonly wrote: readonly number[];
  readonly heard: readonly number[];
  readonly refused: number;
}

/** The writer and token of each fenced write that the store accepted. */
class Guards {
  answers = 0;
  /** The process that was the last to hold the lock. */
  holder = '';
  readonly #tokens = new Map<string, number>();

  async follow(store: Store, after: number): Promise<void> {
    const guard = store.keyspace('guard/', json<{ process: string; token: number } | null>());
    for await (const change of guard.watch({ after })) {
      if (change.type !== 'put' || change.value === null) continue;
      const { key, value } = change;
      expect(value.token, `a token of ${key}`).toBeGreaterThanOrEqual(this.#tokens.get(key) ?? 0);
      this.#tokens.set(key, value.token);
      this.answers++;
      if (key === 'till') this.holder = value.process;
    }
  }
}

/** Waits for a hundred more responses. Every third time, the lock's holder is paused meanwhile. */
async function letWork(programs: readonly Program[], guards: Guards, round: number): Promise<void> {
  await until('a holder', () => guards.holder !== '', slowMs);
  const { answers, holder } = guards;
  const still = round % 3 === 0 ? programs.find(({ name }) => name === holder) : undefined;
  still?.signal('SIGSTOP');
  try {
    const isTaken = (): boolean => still === undefined || guards.holder !== holder;
    const isEnough = (): boolean => isTaken() && guards.answers >= answers + answersBetween;
    await until('more answers', isEnough, slowMs);
  } finally {
    still?.signal('SIGCONT');
  }
}

/** @returns a function that restarts it */
async function killLeader(cluster: QuorateCluster, store: Store): Promise<() => Promise<unknown>> {
  let name: string | undefined;
  await until('a leader', async () => {
    name = (await store.members()).find(({ leader }) => leader)?.name;
    return name !== undefined;
  });
  const leader = cluster.members.find((member) => member.name === name)!;
  await leader.stop('SIGKILL');
  return () => leader.restart();
}

/** Every client received every write exactly once. */
function checkHeard(reports: readonly Report[]): void {
  const longest = reports.map(({ heard }) => heard).sort((a, b) => b.length - a.length)[0]!;
  const known = new Set(longest);
  expect(longest).toEqual([...known].sort((a, b) => a - b));
  for (const { wrote, heard } of reports) {
    expect(wrote.filter((revision) => !known.has(revision))).toEqual([]);
    expect(heard).toEqual(longest.slice(0, heard.length));
  }
}

/** Each second has exactly one run that is recorded as completed. */
async function checkSchedule(store: Store): Promise<void> {
  const seconds: number[] = [];
  for await (const entry of store.entries({ prefix: 'ticks/' })) {
    expect(entry.revision, `${entry.key} was written once`).toBe(entry.createRevision);
    seconds.push(Date.parse(entry.key.slice('ticks/'.length)) / 1000);
  }
  expect(seconds.length).toBeGreaterThan(kills);
  expect(seconds).toEqual(seconds.map((_, at) => seconds[0]! + at));
}

it('fencing tokens never decrease, and no write or scheduled run is lost or repeated, while leaders are killed and lock holders paused', async () => {
  const cluster = await QuorateCluster.start(3);
  const store = connectStore({ endpoints: cluster.urls, timeoutMs: 60_000 });
  const guards = new Guards();
  const programs: Program[] = [];
  try {
    const after = await store.put('begin', '');
    const following = guards.follow(store, after).catch((error: unknown) => error);
    for (const name of ['a', 'b', 'c', 'd']) {
      programs.push(new Program(name, script, [name, '5', String(after), ...cluster.urls]));
    }
    let restarting: Promise<unknown> = Promise.resolve();
    for (let round = 0; round < kills; round++) {
      await letWork(programs, guards, round);
      await restarting;
      const restart = await killLeader(cluster, store);
      restarting = restart();
    }
    await restarting;
    const ticks = () => all(store.entries({ prefix: 'ticks/' }));
    await until('enough scheduled runs', async () => (await ticks()).length > kills, slowMs);
    for (const program of programs) program.signal('SIGTERM');
    for (const program of programs) expect(await program.ended(), program.log).toBe(0);
    const lines = programs.flatMap(({ log }) => log.match(/^\{"who".*$/gm) ?? []);
    const reports = lines.map((line) => JSON.parse(line) as Report);
    expect(reports).toHaveLength(20);
    expect(reports.some(({ refused }) => refused > 0)).toBe(true);
    checkHeard(reports);
    await checkSchedule(store);
    await store.close();
    expect(await following).toMatchObject({ code: 'closing' });
  } finally {
    for (const program of programs) if (program.running) program.signal('SIGKILL');
    await store.close();
    await cluster.stop();
  }
}, 900_000);
