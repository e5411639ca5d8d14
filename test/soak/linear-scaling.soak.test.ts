/**
 * Ten times as many keys, watches, leases or groups cost at most ten times the CPU time, from
 * opening a cluster to closing it. Other load can only make a run slower, so small and large runs
 * alternate and the fastest of each counts.
 */
import { describe, expect, test } from 'vitest';
import type { Group } from '../../src/index.ts';
import { bytes, kvCluster, put, range, txn, Watching } from '../kv/kv-cluster.ts';
import { Count, quietCluster } from '../member/counting.ts';
import { until } from '../processes/waiting.ts';

const runsMin = 3;
/** A busy machine needs more runs until both sizes have had an undisturbed one. */
const runsMax = 9;
/** The number of concurrent requests, and of puts per transaction. */
const atOnce = 100;

/** The CPU time that this process uses during `work`. */
async function cpuMs(work: () => Promise<void>): Promise<number> {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** Does something for each number below `count`, a hundred at a time. */
async function each(count: number, work: (at: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += atOnce) {
    await Promise.all(Array.from({ length: atOnce }, (_, at) => work(from + at)));
  }
}

const numbered = (at: number): string => `n${String(at).padStart(7, '0')}`;
const allNumbered = range('n', { prefix: true });

/** Puts `count` keys, reads each individually, and then streams them all. */
async function keys(count: number): Promise<void> {
  const cluster = await kvCluster(1);
  const kv = cluster.leader();
  try {
    await each(count / atOnce, (part) => {
      const puts = Array.from({ length: atOnce }, (_, at) => {
        return put(numbered(part * atOnce + at), 'value');
      });
      return kv.txn(txn([], puts));
    });
    await each(count, (at) => kv.range(range(numbered(at))));
    let found = 0;
    for await (const { kvs } of kv.rangeStream(allNumbered)) found += kvs.length;
    expect(found).toBe(count);
  } finally {
    await cluster.close();
  }
}

/** Half of the watches share one key, and the others have one each. */
async function watches(count: number): Promise<void> {
  const cluster = await kvCluster(1);
  const kv = cluster.leader();
  const watching = new Watching(kv);
  try {
    for (let at = 0; at < count; at++) watching.create(at % 2 === 0 ? 'all' : numbered(at));
    await watching.until(({ responses }) => responses.length === count);
    await kv.put(put('all', 'value'));
    await each(count / 2, (at) => kv.put(put(numbered(2 * at + 1), 'value')));
    await watching.until(({ responses }) => responses.length === 2 * count);
  } finally {
    watching.stream.close();
    await cluster.close();
  }
}

/** Each lease holds a key, is kept alive, and is revoked. */
async function leases(count: number): Promise<void> {
  const cluster = await kvCluster(1);
  const kv = cluster.leader();
  try {
    await each(count, async (at) => {
      const { id } = await kv.leaseGrant({ id: BigInt(at + 1), ttlSeconds: 3600 });
      await kv.put(put(numbered(at), 'value', { lease: id }));
    });
    await each(count, (at) => kv.leaseKeepAlive(BigInt(at + 1)));
    expect(await kv.leases()).toHaveLength(count);
    await each(count, (at) => kv.leaseRevoke(BigInt(at + 1)));
    expect((await kv.range(allNumbered)).count).toBe(0);
  } finally {
    await cluster.close();
  }
}

/** Each group is opened on three members, applies two commands, and quiesces. */
async function groups(count: number): Promise<void> {
  const cluster = await quietCluster();
  try {
    const opened = new Map<number, Group<Count>[]>();
    await each(count, async (at) => {
      opened.set(at, await cluster.group(`g${at}`, () => new Count()));
    });
    for (const turn of [1, 2]) {
      await each(count, async (at) => {
        expect(await opened.get(at)![0]!.propose(bytes('x'))).toBe(turn);
      });
    }
    const all = [...opened.values()].flat();
    await until('all to fall quiet', () => all.every((group) => group.status().quiet));
  } finally {
    await cluster.close();
  }
}

describe('scaling: ten times the count takes at most ten times the CPU time', () => {
  test.each([
    { what: 'keys', few: 10_000, work: keys },
    { what: 'watches', few: 2000, work: watches },
    { what: 'leases', few: 1000, work: leases },
    { what: 'groups', few: 200, work: groups },
  ])('for $what', async ({ what, few, work }) => {
    // Warm up, so that JIT compilation does not inflate the first run.
    await work(few);
    let [fewMs, manyMs] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY];
    for (let run = 0; run < runsMin || (run < runsMax && manyMs > 10 * fewMs); run++) {
      fewMs = Math.min(fewMs, await cpuMs(() => work(few)));
      manyMs = Math.min(manyMs, await cpuMs(() => work(10 * few)));
    }
    console.log(
      `${few} ${what}: ${fewMs.toFixed(0)} ms of CPU, ${10 * few}: ${manyMs.toFixed(0)} ms`,
    );
    expect(manyMs).toBeLessThanOrEqual(10 * fewMs);
  });
});
