/**
 * What viewers and the checks for mistakes cost a machine's commands, on one durable member.
 *
 * It first sends 100 commands a second, with and without 1,000 viewers of one query. It then compares the
 * CPU time of commands with that in release 0.7. Both comparisons alternate in short rounds.
 *
 * `npm run bench -- live-queries [--only viewers|cpu] [--ms N] [--rounds N]`. Fails if it misses a target.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as current from '../src/store.ts';
import { releasedCheckout } from '../test/compat/released.ts';
import type { Round } from './live-queries/seller.ts';
import { cpuMs, openShop } from './live-queries/shop.ts';
import { durationMs, only } from './store/flags.ts';
import { median, rounds } from './store/rounds.ts';

type Shop = Awaited<ReturnType<typeof openShop>>['shop'];
type Latency = Record<'wall' | 'cpu', number>;

const viewers = 1_000;
const targets = { p99: 2, cpu: 1.05, heapKib: 256 };
setFlagsFromString('--expose-gc');
const collect: () => void = runInNewContext('gc');

function report(name: string, value: number, max: number): void {
  console.log(`${name}: ${value.toFixed(2)}${value > max ? `, above ${max}` : ''}`);
  if (value > max) process.exitCode = 1;
}

function heapKib(): number {
  collect();
  return process.memoryUsage().heapUsed / 1024;
}

/** Starts a command every 10 ms, whether or not the last has ended. A latency includes a late start. */
async function sell(
  shop: Shop,
  into: { latencies: Latency[]; growthsKib: number[] },
): Promise<void> {
  const beforeKib = heapKib();
  await sleep(100);
  const calls: Promise<unknown>[] = [];
  for (const startMs = performance.now(); calls.length < durationMs / 10;) {
    const dueMs = startMs + 10 * calls.length;
    if (dueMs > performance.now()) await sleep(dueMs - performance.now());
    const cpuBefore = cpuMs();
    const note = () =>
      into.latencies.push({ wall: performance.now() - dueMs, cpu: cpuMs() - cpuBefore });
    calls.push(shop.commands.sell({ show: calls.length % 10, user: 'ada' }).then(note));
  }
  await Promise.all(calls.splice(0));
  await sleep(100);
  into.growthsKib.push(heapKib() - beforeKib);
}

async function compareViewers(): Promise<void> {
  const { store, shop } = await openShop(current);
  const newSeries = () => ({ latencies: [] as Latency[], growthsKib: [] as number[] });
  const [alone, viewed] = [newSeries(), newSeries()];
  let [results, measuredResults] = [0, 0];
  await sell(shop, newSeries());
  for (let round = 0; round < rounds; round++) {
    await sell(shop, alone);
    const stop = new AbortController();
    const views = Array.from({ length: viewers }, async () => {
      for await (const _ of shop.live.plan(undefined, { signal: stop.signal })) results++;
    });
    // A viewer allocates about 200 bytes once, during its first results. Only later growth is a leak.
    await sell(shop, newSeries());
    const resultsBefore = results;
    await sell(shop, viewed);
    measuredResults += results - resultsBefore;
    stop.abort();
    await Promise.all(views);
  }
  await store.close();
  console.log(
    `results per viewer and command: ${(measuredResults / viewers / viewed.latencies.length).toFixed(2)}`,
  );
  for (const clock of ['wall', 'cpu'] as const) {
    const [without, within] = [alone, viewed].map(
      ({ latencies }) =>
        latencies.map((each) => each[clock]).sort((a, b) => a - b)[
          Math.floor(0.99 * latencies.length)
        ]!,
    ) as [number, number];
    report(
      `p99 in ${clock} time, ${within.toFixed(1)} ms with viewers ÷ ${without.toFixed(1)} ms`,
      within / without,
      targets.p99,
    );
  }
  // The member's history grows in both.
  report(
    'KiB of heap that viewers add per round',
    median(viewed.growthsKib) - median(alone.growthsKib),
    targets.heapKib,
  );
}

async function compareCpu(): Promise<void> {
  const released = pathToFileURL(
    join(await releasedCheckout({ skip() {} }, '01d60b18'), 'dist/src/store.js'),
  );
  const sellers = [new URL('../src/store.js', import.meta.url), released].map(({ href }) =>
    fork(new URL('./live-queries/seller.js', import.meta.url), [href]),
  );
  await Promise.all(sellers.map((seller) => once(seller, 'message')));
  /** Returns the CPU time of each process so far. */
  const run = async (round: Round, count: number): Promise<number[]> => {
    const totals: number[] = [];
    for (let left = count; left > 0; left--)
      for (const [at, seller] of sellers.entries()) {
        seller.send(round);
        [totals[at]] = await once(seller, 'message');
      }
    return totals;
  };
  // Long enough for several flushes and full collections, each of which would skew a short run.
  const measuredRounds = 60 * rounds;
  for (const hasKeys of [false, true])
    for (const inFlight of [32, 1]) {
      const before = await run({ inFlight, hasKeys }, 30);
      const [own, other] = (await run({ inFlight, hasKeys }, measuredRounds)).map(
        (ms, at) => ms - before[at]!,
      );
      report(
        `CPU ÷ 0.7, ${inFlight} in flight, ${hasKeys ? 'with' : 'no'} keys`,
        own! / other!,
        targets.cpu,
      );
    }
  for (const seller of sellers) seller.disconnect();
}

if (only.test('viewers')) await compareViewers();
if (only.test('cpu')) await compareCpu();
