/** Two thousand groups on each of three members share connections and batches, and quiesce. */
import { expect, test } from 'vitest';
import type { Group } from '../../src/index.ts';
import { until } from '../processes/waiting.ts';
import { Count, quietCluster } from './counting.ts';
import { bytes } from './journal.ts';
import { steady } from './steady.ts';

const groupsCount = 2000;
const openedAtOnce = 250;

test('two thousand Raft groups share one connection per peer and one disk sync per batch, and quiesce when idle', async () => {
  const cluster = await quietCluster(steady({ quiesceAfterTicks: 20 }, 50));
  try {
    const groups: Group<Count>[] = [];
    for (let n = 0; n < groupsCount; n += openedAtOnce) {
      const opened = await Promise.all(
        Array.from({ length: openedAtOnce }, (_, i) =>
          cluster.group(`g${n + i}`, () => new Count()),
        ),
      );
      for (const [first] of opened) groups.push(first!);
    }
    const batches = () => cluster.members.map(({ engine }) => engine.logStatus.batches);
    const before = batches();
    const answers = await Promise.all(groups.map((group) => group.propose(bytes('x'))));
    expect(answers).toEqual(Array.from({ length: groupsCount }, () => 1));
    // All groups' writes in one turn share a batch and a sync. Forwarded proposals arrive in
    // several chunks, so expect a few batches per member, not one per group.
    const batchesMax = groupsCount / 10;
    for (const [at, count] of batches().entries()) {
      expect(count - before[at]!).toBeLessThan(batchesMax);
    }
    const quiet = () => groups.filter((group) => group.status().quiet).length;
    await until('all to fall quiet', () => quiet() === groupsCount);
    // A quiesced group still serves requests.
    expect(await groups[7]!.propose(bytes('x'))).toBe(2);
    for (const member of cluster.members) {
      expect(member.openConnections).toBe(cluster.members.length - 1);
    }
  } finally {
    await cluster.close();
  }
});
