/**
 * A workflow's map over 500 and over 5,000 children, on one durable member: the CPU time per child, and the
 * longest event-loop block. Fails if either more than doubles.
 *
 *     npm run bench -- wide-map [--json]
 */
import assert from 'node:assert/strict';
import { parseArgs } from 'node:util';
import { temporaryDirectory } from '../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../src/ports/logger.ts';
import { openStore } from '../src/store.ts';

const { values } = parseArgs({ options: { json: { type: 'boolean' } } });

/** CPU time, so that other load on the machine does not count. */
function cpuMs({ user, system } = process.cpuUsage()): number {
  return (user + system) / 1_000;
}

/** Only the event loop's own thread. Others collect garbage and write to disk. */
const loopMs = (): number => cpuMs(process.threadCpuUsage());

async function costOf(children: number): Promise<{ perChildMs: number; blockMs: number }> {
  const directory = await temporaryDirectory();
  const store = await openStore({ name: 'a', dataDir: directory.path, logger });
  const [parents, mails] = [store.workflow('parents'), store.queue('mails')];
  void mails.work((value) => value, { concurrency: 10 });
  void parents.work(
    async (_, run) =>
      (
        await run.map(
          'm',
          Array.from({ length: children }, (_, at) => at),
          (at) => run.invoke('mail', mails, at),
        )
      ).length,
  );
  const startedMs = cpuMs();
  let last = [loopMs(), performance.now()] as const;
  let blockMs = 0;
  const watch = setInterval(() => {
    const now = [loopMs(), performance.now()] as const;
    blockMs = Math.max(blockMs, Math.min(now[0] - last[0], now[1] - last[1]));
    last = now;
  }, 1);
  try {
    assert.equal(await parents.result(await parents.push(null)), children);
    return { perChildMs: (cpuMs() - startedMs) / children, blockMs };
  } finally {
    clearInterval(watch);
    await store.close();
    await directory.remove();
  }
}

async function medianCostOf(children: number): ReturnType<typeof costOf> {
  const costs = [];
  while (costs.length < 5) costs.push(await costOf(children));
  const middle = (all: number[]): number => all.sort((a, b) => a - b)[2]!;
  return {
    perChildMs: middle(costs.map((each) => each.perChildMs)),
    blockMs: middle(costs.map((each) => each.blockMs)),
  };
}

// The first run warms up the compiler.
await costOf(2_000);
const [small, large] = [await medianCostOf(500), await medianCostOf(5_000)];
if (values.json) console.log(JSON.stringify({ small, large }));
else {
  console.table({ 500: small, 5000: large });
  if (large.perChildMs > 2 * small.perChildMs || large.blockMs > 2 * small.blockMs)
    process.exitCode = 1;
}
