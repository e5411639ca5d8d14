/**
 * Flips single bits in the store of a stopped cluster member, and restarts it. It must serve the
 * same data as the others, or exit with the reason.
 */
import { join } from 'node:path';
import { QuorateCluster, type QuorateProcess } from '../etcd/quorate-process.ts';
import { fill, keysOf } from './gateway-keys.ts';
import { flip, type Place, places } from './used-bytes.ts';

/** Returns the outcome of each flip. Throws if the member served different data than the others. */
export async function flipBitsServed(seed: number, flips: number): Promise<string[]> {
  const cluster = await QuorateCluster.start(3);
  try {
    const [first, , last] = cluster.members as [QuorateProcess, QuorateProcess, QuorateProcess];
    await fill(first);
    const right = await keysOf(first);
    const directory = join(cluster.directory, last.name);
    const outcomes: string[] = [];
    for (let at = 0; at < flips; at++) {
      await last.stop();
      const place = places(directory, seed + at, 'data.mdb').next().value;
      outcomes.push(await outcomeOf(last, directory, { place, right }));
    }
    return outcomes;
  } finally {
    await cluster.stop();
  }
}

async function outcomeOf(
  member: QuorateProcess,
  directory: string,
  { place, right }: { readonly place: Place; readonly right: string },
): Promise<string> {
  const what = JSON.stringify(place);
  flip(directory, place);
  try {
    await member.restart();
  } catch (error) {
    const code = /\(([a-z]+-damaged)\)\s*$/.exec(member.log)?.[1];
    if (code === undefined || (await member.stop()) !== 1) throw new Error(what, { cause: error });
    // The member exited without writing, so flipping the bit back restores the directory.
    flip(directory, place);
    return code;
  }
  if ((await keysOf(member)) !== right) throw new Error(`${what}: another value`);
  return member.log.includes('will be fetched from the other members') ? 'fetched' : 'whole';
}
