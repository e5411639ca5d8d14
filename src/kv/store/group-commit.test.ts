import { expect, it } from 'vitest';
import { ManualClock } from '../../store/backends/memory/manual-clock.ts';
import {
  busyCallsMin,
  GroupCommit,
  heldMax,
  holdMsMax,
  operationsIn,
  pausedBatches,
} from './group-commit.ts';

/** A leader whose log takes 1 ms for all batches that are proposed while it is idle. */
function leader() {
  const clock = new ManualClock(0);
  const group = new GroupCommit(clock);
  const sleep = (ms: number) => new Promise<void>((resolve) => void clock.after(ms, resolve));
  const rounds: number[] = [];
  const holds: number[] = [];
  const send = async (calls: number): Promise<void> => {
    const arrivedMs = clock.monotonicMs();
    await group.admit();
    holds.push(clock.monotonicMs() - arrivedMs);
    rounds.push(clock.monotonicMs());
    await sleep(1);
    group.finished(calls);
  };
  const client = async (calls: number, startMs: number, returnMs: number, batches = 50) => {
    await sleep(startMs);
    for (let left = batches; left > 0; left--) await send(calls).then(() => sleep(returnMs));
  };
  return { clock, group, send, client, holds, rounds: () => new Set(rounds).size };
}

it('briefly delays the write batches of several busy clients so that they share Raft replication rounds', async () => {
  const t = leader();
  for (const at of [0, 1, 2]) void t.client(busyCallsMin, at * 0.375, 0.25 + at * 0.125);
  await t.clock.advance(1_000);
  expect(t.holds).toHaveLength(150);
  expect(t.rounds()).toBeLessThan(56);
});

it('counts each value of a write as a call', () => {
  expect(
    operationsIn([
      ['write', {}, 30],
      ['add', {}, 0],
      ['put', [], 1],
    ]),
  ).toBe(32);
});

it.each([
  ['light clients', busyCallsMin - 1, 3],
  ['a single busy client', 1_000, 1],
])('never delays write batches when the load comes from %s', async (_, calls, clients) => {
  const t = leader();
  for (let at = 0; at < clients; at++) void t.client(calls, at * 0.375, 0.25);
  await t.clock.advance(1_000);
  expect(t.holds).toEqual(Array(50 * clients).fill(0));
});

it('delays a batch briefly to wait for a recently active client, but not for an idle one', async () => {
  for (const [pauseMs, holdMs] of [
    [holdMsMax, holdMsMax],
    [holdMsMax + 1, 0],
  ] as const) {
    const t = leader();
    void Promise.all([t.send(100), t.send(100)]);
    await t.clock.advance(1 + pauseMs);
    void t.send(1);
    await t.clock.advance(100);
    expect(t.holds).toEqual([0, 0, holdMs]);
  }
});

it('stops delaying write batches to wait for a client that never arrives in time, and tries delaying again later', async () => {
  const t = leader();
  void t.client(100, 0, 0, 4 * pausedBatches);
  // Admit a batch that never finishes, to simulate a client with a slow round trip.
  t.group.admit();
  await t.clock.advance(10_000);
  const held = t.holds.flatMap((holdMs, at) => (holdMs > 0 ? [at] : []));
  expect(held.slice(0, 4)).toEqual([1, 2, 3, 4 + pausedBatches]);
  expect([held.length, Math.max(...t.holds)]).toEqual([12, holdMsMax]);
});

it('proposes delayed write batches once too many are waiting, or when the batch that they wait for fails', async () => {
  const t = leader();
  void t.send(100);
  await t.clock.advance(1);
  t.group.admit();
  const held = Array.from({ length: heldMax }, () => t.group.admit());
  expect(held.map((each) => each !== undefined)).toEqual([...Array(heldMax - 1).fill(true), false]);
  await Promise.all(held);
  const last = t.group.admit();
  for (let left = heldMax + 1; left > 0; left--) t.group.finished(0);
  await expect(Promise.race([last, 'still held'])).resolves.toBeUndefined();
});
