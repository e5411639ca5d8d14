/** A burst of range reads is spread over turns of the event loop. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Kv } from '../../src/kv/api.ts';
import { KvMachine } from '../../src/kv/machine.ts';
import { Proposer } from '../../src/kv/proposer.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { sliceUs } from '../../src/ports/scheduler.ts';
import { assumeIdleHost } from '../runner/idle-host.ts';
import { bytes, type KvCluster, kvCluster, put, range, txn } from './kv-cluster.ts';

const all = range('k', { end: bytes('l') });
const local = { serializable: true };
let cluster: KvCluster;
let kv: Kv;
let started = 0;

beforeEach(async () => {
  cluster = await kvCluster(1);
  kv = cluster.leader();
  await kv.put(put('k1', 'v'));
  started = 0;
  assumeIdleHost();
  const startMs = Math.ceil(performance.now());
  // Every read starts with an access check. Make each seem to take a millisecond.
  vi.spyOn(KvMachine.prototype, 'checkOperation').mockImplementation(() => void started++);
  vi.spyOn(NodeClock.prototype, 'monotonicMs').mockImplementation(() => startMs + started);
});

afterEach(async () => {
  await cluster.close();
  vi.restoreAllMocks();
});

const burst = (read: (at: number) => Promise<unknown>) =>
  Promise.all(Array.from({ length: 100 }, (_, at) => read(at).catch(({ code }) => code)));

it.each<[string, () => Promise<unknown>]>([
  ['ranges', () => kv.range(all)],
  ['serializable ranges', () => kv.range(all, local)],
  ['read-only transactions', () => kv.txn(txn([], [all]))],
  ['transactions on many keys', () => kv.txn(txn([], Array(5).fill(range('k1'))))],
])('few %s share a turn, and they finish in order', async (_, read) => {
  let finished = 0;
  const order = burst(() => read().then(() => finished++));
  while (started < 100) {
    const before = started;
    await nextTurn();
    expect(started - before).toBeLessThanOrEqual((2 * sliceUs) / 1000);
  }
  expect(await order).toEqual([...Array(100).keys()]);
});

it.each<[string, () => Promise<unknown>]>([
  ['a read of one key', () => kv.range(range('k1'))],
  ['a transaction on one key', () => kv.txn(txn([], [range('k1')]))],
  ['a read of the first key', () => kv.range({ ...all, limit: 1 })],
  [
    "a read of a lock's keys",
    () => kv.range(range('quorate/lock/', { end: bytes('quorate/lock0') })),
  ],
])('%s does not wait behind them', async (_, read) => {
  const scans = burst(() => kv.range(all));
  await read();
  expect(started).toBeLessThan(20);
  await scans;
});

it('a failed or aborted read holds up no other', async () => {
  const aborter = new AbortController();
  const reads = [
    () => kv.range(all, local).then(({ count }) => count),
    () => kv.range({ ...all, revision: 99 }, local),
    () => kv.range(all, { ...local, signal: aborter.signal }),
  ];
  const outcomes = burst((at) => reads[at % 3]!());
  await nextTurn();
  aborter.abort();
  expect((await outcomes).slice(-3)).toEqual(['future-revision', 'request-canceled', 1]);
});

it('waiting reads reject when the service closes', async () => {
  const outcomes = burst(() => kv.range(all, local));
  await nextTurn();
  await kv.close();
  expect((await outcomes).at(-1)).toBe('server-stopped');
});

it('waiting reads do not see a partly installed snapshot', async () => {
  const counts = burst(async () => (await kv.range(all, local)).count);
  await nextTurn();
  const before = started;
  const isComplete = vi.spyOn(KvMachine.prototype, 'isComplete', 'get').mockReturnValue(false);
  const waits = vi.spyOn(Proposer.prototype, 'untilComplete').mockImplementation(() => nextTurn());
  while (waits.mock.calls.length < 100 && started === before) await nextTurn();
  isComplete.mockRestore();
  expect(started).toBe(before);
  expect(new Set(await counts)).toEqual(new Set([1]));
});
