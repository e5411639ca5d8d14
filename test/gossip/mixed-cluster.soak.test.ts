/** Serf agents and ours leave and return at random. A failure prints its seed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import { soakDurationMs } from '../soak/duration.ts';
import { buildCurrentSerf, goMissing } from './current-serf.ts';
import { type Going, MixedCluster } from './mixed-cluster.ts';

const ways: readonly Going[] = ['leave', 'crash', 'restart'];
/** Longer than Serf agents remember a departed member. */
const awayMsMax = 30_000;

test('current Serf and Quorate agents agree on membership throughout the soak', async (context) => {
  context.skip(goMissing() !== '', goMissing());
  const program = await buildCurrentSerf();
  const endMs = performance.now() + soakDurationMs;
  const seed = Math.floor(Math.random() * 2 ** 40);
  const random = new SeededRandom(seed);
  const steps: string[] = [];
  const cluster = await MixedCluster.start({ program, reals: 5, ours: 5 });
  try {
    while (performance.now() < endMs) {
      const gone = new Set<string>();
      for (const { name } of cluster.players) {
        // The first agent of each kind stays up, so that the others have a member to rejoin.
        if (name.endsWith('0') || random.below(3) > 0) continue;
        const how = ways[random.below(ways.length)]!;
        steps.push(`${name}: ${how}`);
        await cluster.player(name).go(how);
        gone.add(name);
      }
      const awayMs = random.below(2) === 0 ? random.below(2_000) : random.below(awayMsMax);
      steps.push(`${awayMs} ms`);
      await sleep(awayMs);
      for (const name of gone) {
        // Only our agents move: a Serf agent's new address would conflict with its old one for a
        // while.
        await cluster.bring(name, { elsewhere: name.startsWith('q') && random.below(2) === 0 });
      }
      await cluster.agree();
      await cluster.exchangeAll();
      await cluster.agree();
      const missed = cluster.losses().filter((loss) => !gone.has(loss.split(' ').at(-1)!));
      expect(missed).toEqual([]);
    }
  } catch (error) {
    throw new Error(`seed ${seed}, after ${steps.slice(-30).join('; ')}`, { cause: error });
  } finally {
    await cluster.close();
  }
});
