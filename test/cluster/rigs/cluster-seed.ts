/** Maps a seed to one of the simulated runs of a self-managing cluster. */
import { runRandomDeploys } from './random-deploys.ts';
import { runRandomInterruptions } from './random-interruptions.ts';
import { runRandomRecoveries } from './random-recoveries.ts';
import { runRandomWrites } from './random-writes.ts';

/**
 * Every third seed uses `recover: 'auto'`, every fourth also runs heavy writes, and every fifth interruptions.
 * @throws an error that names the seed and what went wrong
 */
export async function runClusterSeed(seed: number): Promise<void> {
  await (seed % 3 === 0 ? runRandomRecoveries(seed) : runRandomDeploys(seed));
  if (seed % 4 === 0) await runRandomWrites(seed);
  if (seed % 5 === 0) await runRandomInterruptions(seed);
}
