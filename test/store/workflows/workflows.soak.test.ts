/** Many random workflow programs, and the cost of a wide map. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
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

it('a map over 5,000 children costs at most twice as much per child as one over 500', () => {
  const bench = fileURLToPath(new URL('../../../dist/bench/wide-map.js', import.meta.url));
  const { small, large } = JSON.parse(
    execFileSync(process.execPath, [bench, '--json'], { encoding: 'utf8' }),
  );
  expect(large.perChildMs).toBeLessThanOrEqual(2 * small.perChildMs);
});
