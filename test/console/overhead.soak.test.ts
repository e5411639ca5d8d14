/**
 * Measures the console's overhead and latency, with a viewer on five members under load and with a
 * million keys. Results depend on the machine, so run it on an idle one. The numbers are printed.
 */

import { readFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import { itemsMax, type TreeLevel, updateEveryMs } from '../../src/console/protocol.ts';
import { QuorateCluster } from '../etcd/quorate-process.ts';
import { base64 } from './cluster.ts';

const roundMs = 5_000;
const rounds = 3;
const clients = 16;
const keysCount = 1_000_000;
/** The maximum number of operations in a transaction. */
const keysAtOnce = 128;
const fillers = 8;

let cluster: QuorateCluster;
afterEach(() => cluster?.stop());

async function post(path: string, body: unknown, signal?: AbortSignal): Promise<Response> {
  const response = await fetch(`${cluster.urls[0]}/${path}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
    signal: signal ?? null,
  });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return response;
}

/** The total CPU time of all members. Fields 14 and 15 count hundredths of a second. */
function cpuMs(): number {
  return cluster.members.reduce((sum, { pid }) => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]!.split(' ');
    return sum + 10 * (Number(fields[11]) + Number(fields[12]));
  }, 0);
}

/** The CPU time of all members per put, with many concurrent clients. */
async function cpuMicrosOfPut(): Promise<number> {
  const untilMs = performance.now() + roundMs;
  const before = cpuMs();
  let count = 0;
  const client = async (_: unknown, at: number): Promise<void> => {
    while (performance.now() < untilMs) {
      await (await post('v3/kv/put', { key: base64(`load/${at}`), value: base64('x') })).text();
      count++;
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  return ((cpuMs() - before) * 1000) / count;
}

/** Polls the overview as a page does, until `signal` fires, and returns the number of bytes received. */
async function watchOverview(signal: AbortSignal): Promise<number> {
  let size = 0;
  try {
    for (;;) {
      for (const name of ['session', 'live', 'space'])
        size += (await (await post(`ui/api/${name}`, {}, signal)).text()).length;
      await setTimeout(updateEveryMs, undefined, { signal });
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
  return size;
}

/** Each folder holds ten thousand keys. */
function keyOf(at: number): string {
  const digits = String(at).padStart(7, '0');
  return `many/${digits.slice(0, 3)}/${digits}`;
}

const median = (values: readonly number[]): number =>
  [...values].sort((a, b) => a - b)[Math.floor(values.length / 2)]!;

test('one open console page adds less than 15 % to the CPU time per put in a five-member cluster', async () => {
  cluster = await QuorateCluster.start(5);
  await cpuMicrosOfPut();
  const alone: number[] = [];
  const watched: number[] = [];
  for (let round = 0; round < rounds; round++) {
    alone.push(await cpuMicrosOfPut());
    const leaving = new AbortController();
    const viewer = watchOverview(leaving.signal);
    watched.push(await cpuMicrosOfPut());
    leaving.abort();
    expect(await viewer).toBeGreaterThan(1000);
  }
  const [without, withOne] = [median(alone), median(watched)];
  console.log(
    `CPU of five members for a put: ${without.toFixed(0)} µs, with a viewer ${withOne.toFixed(0)} µs`,
  );
  expect(withOne / without).toBeLessThan(1.15);
});

test('the key tree stays fast with a million keys', async () => {
  cluster = await QuorateCluster.start(1);
  let next = 0;
  const fill = async (): Promise<void> => {
    while (next < keysCount) {
      const first = next;
      next += keysAtOnce;
      const success = Array.from({ length: keysAtOnce }, (_, at) => {
        return { requestPut: { key: base64(keyOf(first + at)), value: base64('x') } };
      });
      await (await post('v3/kv/txn', { success })).text();
    }
  };
  await Promise.all(Array.from({ length: fillers }, fill));

  const timesMs: number[] = [];
  const level = async (prefix: string, from = prefix): Promise<TreeLevel> => {
    const fields = { prefix: base64(prefix), from: base64(from), separator: base64('/') };
    const startMs = performance.now();
    const answer = (await (await post('ui/api/tree', fields)).json()) as TreeLevel;
    timesMs.push(performance.now() - startMs);
    return answer;
  };
  for (let at = 0; at < 20; at++) {
    const from = keyOf(at * 50_000 + 5_000);
    expect((await level('')).nodes).toHaveLength(1);
    expect((await level('many/')).keys).toBeGreaterThanOrEqual(keysCount);
    expect((await level(from.slice(0, -7), from)).nodes).toHaveLength(itemsMax);
  }
  const slowestMs = Math.max(...timesMs);
  console.log(
    `a level of the tree among a million keys: ${median(timesMs).toFixed(0)} ms, at most ${slowestMs.toFixed(0)} ms`,
  );
  expect(slowestMs).toBeLessThan(500);
}, 1_200_000);
