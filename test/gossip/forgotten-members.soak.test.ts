/**
 * Serf agents and ours leave, crash and restart, and rejoin after the others have forgotten them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { buildCurrentSerf, goMissing } from './current-serf.ts';
import { MixedCluster } from './mixed-cluster.ts';

/**
 * Long enough for a Serf agent to forget a dead member: 15 s, plus a round of probing all others.
 */
const forgottenMs = 22_000;

test('current Serf and Quorate agents agree on membership after departures and returns', {
  timeout: 1_200_000,
}, async (context) => {
  context.skip(goMissing() !== '', goMissing());
  const program = await buildCurrentSerf();
  const cluster = await MixedCluster.start({ program, reals: 4, ours: 4 });
  try {
    await cluster.player('r1').go('leave');
    await cluster.player('r2').go('crash');
    await cluster.player('q1').go('leave');
    await cluster.player('q2').go('crash');
    await cluster.agree();
    // Meanwhile other members restart and return quickly.
    await cluster.player('r3').go('restart');
    await cluster.bring('r3');
    await cluster.player('q3').go('restart');
    await cluster.bring('q3', { elsewhere: true });
    await cluster.agree();
    await sleep(forgottenMs);
    // No member leaves from now on, so none may be reported as failed.
    cluster.losses();
    for (const name of ['r1', 'r2', 'q1', 'q2']) await cluster.bring(name);
    await cluster.agree();
    await cluster.exchangeAll();
    await cluster.agree();
    expect(cluster.losses()).toEqual([]);
  } finally {
    await cluster.close();
  }
});
