/** Many random workflow programs, and the cost of a wide map. */
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { openStore } from '../../../src/store.ts';
import { numbers } from '../support/rig.ts';
import { runTrial } from '../support/workflow-trial.ts';

const hourMs = 3_600_000;

it(
  '20,000 random workflow programs pass',
  async () => {
    const first = Date.now() % 1e9;
    for (let count = 1; count <= 20_000; count++) {
      expect(await runTrial(first + count), `seed ${first + count}`).toEqual([]);
      if (count % 1_000 === 0) process.stdout.write(`${count} programs after seed ${first} pass\n`);
    }
  },
  2 * hourMs,
);

/** CPU time, so that other load on the machine does not count. */
function cpuMs({ user, system } = process.cpuUsage()): number {
  return (user + system) / 1_000;
}

/** Only the event loop's own thread, where Node can tell. Others collect garbage and write to disk. */
const loopMs = (): number => cpuMs(Reflect.get(process, 'threadCpuUsage')?.());

async function costOf(children: number): Promise<{ perChildMs: number; blockMs: number }> {
  const directory = await temporaryDirectory();
  const store = await openStore({ name: 'a', dataDir: directory.path, logger });
  const [parents, mails] = [store.workflow('parents'), store.queue('mails')];
  void mails.work((value) => value, { concurrency: 10 });
  void parents.work(
    async (_, run) =>
      (await run.map('m', numbers(children), (at) => run.invoke('mail', mails, at))).length,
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
    expect(await parents.result(await parents.push(null))).toBe(children);
    return { perChildMs: (cpuMs() - startedMs) / children, blockMs };
  } finally {
    clearInterval(watch);
    await store.close();
    await directory.remove();
  }
}

it('a map over 5,000 children costs at most twice as much per child as one over 500, and blocks at most twice as long', async () => {
  await costOf(2_000);
  const median = async (children: number) => {
    const costs = [];
    for (const _ of numbers(5)) costs.push(await costOf(children));
    const middle = (values: number[]): number => values.sort((a, b) => a - b)[2]!;
    return {
      perChildMs: middle(costs.map((each) => each.perChildMs)),
      blockMs: middle(costs.map((each) => each.blockMs)),
    };
  };
  const [small, large] = [await median(500), await median(5_000)];
  process.stdout.write(`map: ${JSON.stringify({ small, large })}\n`);
  expect(large.perChildMs).toBeLessThanOrEqual(2 * small.perChildMs);
  expect(large.blockMs).toBeLessThanOrEqual(2 * small.blockMs);
});
