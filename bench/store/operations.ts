/** The table of single operations against Redis. */

import { durationMs, only } from './flags.ts';
import { rateOf, withFleet } from './fleet.ts';
import type { Contender } from './protocol.ts';
import type { Order, Row } from './worker.ts';

/** Each row with its target, as a multiple of synced Redis. */
const targets: Record<Row, number> = {
  'rate limit, 10,000 keys': 0.7,
  'rate limit, one key': 1,
  counter: 1,
  'lock, 10,000 names': 0.7,
  'lock, one name': 1,
  'put with TTL': 0.5,
  get: 1,
  push: 1.5,
  drain: 2,
};

async function measure(contender: Contender, rows: readonly Row[]) {
  const rates = new Map<Row, number>();
  const medians: string[] = [];
  await withFleet<Order, void>(
    new URL('./worker.js', import.meta.url),
    { contender },
    async (run) => {
      for (const row of rows) {
        const lanes = row === 'lock, one name' ? 8 : 32;
        // A warm-up, which for `drain` adds to the backlog.
        await run(() => ({
          row: row === 'drain' ? 'push' : row,
          lanes,
          durationMs: durationMs / 2,
        }));
        rates.set(row, rateOf(await run(() => ({ row, lanes, durationMs }), row)));
        if (row !== 'rate limit, one key') continue;
        for (const blocks of [false, true]) {
          const [first] = await run((at) => ({
            row,
            lanes: at === 0 ? 1 : 0,
            durationMs: durationMs / 2,
            blocks: blocks && at > 0,
          }));
          medians.push(first!.medianMs!.toFixed(1));
        }
      }
    },
  );
  return { rates, latency: medians.join(' / ') };
}

export async function printOperations(): Promise<void> {
  const rows = (Object.keys(targets) as Row[]).filter((row) => only.test(row));
  if (rows.length === 0) return;
  const results = [];
  for (const contender of ['quorate', 'thread', 'synced', 'single'] as const)
    results.push(await measure(contender, rows));
  console.log(
    '| Operations per second | Quorate | with `thread` | Synced Redis | Default Redis | × synced | × default | Target |\n|---|--:|--:|--:|--:|--:|--:|--:|',
  );
  for (const row of rows) {
    const rates = results.map((result) => result.rates.get(row)!);
    const ratios = rates.slice(2).map((rate) => (rates[0]! / rate).toFixed(2));
    console.log(
      `| ${[row, ...rates.map((rate) => Math.round(rate).toLocaleString('en')), ...ratios, targets[row]].join(' | ')} |`,
    );
  }
  console.log(
    `| median ms of one \`limit()\`, others idle / blocking for 50 ms | ${results.map(({ latency }) => latency).join(' | ')} | | | |`,
  );
}
