/** A dead leader is replaced as soon as its connections are refused, and a healthy one never is. */
import { describe, expect, it } from 'vitest';
import { quiescedMs, runBrokenLinks, runCacheMiss, start, timeoutMs } from './failover.ts';
import { seedsOr } from './run.ts';

describe.each(seedsOr([631], [632, 633]))('failover, seed %i', (seed) => {
  it.each([3, 5])('%i members replace a killed leader in one quick election', async (size) => {
    const { world, leader, followers, write, elections } = await start(seed, size);
    world.node(leader).crash({ power: 'kept' });
    expect(await write(...followers)).toBeLessThan(timeoutMs / 10);
    expect(elections()).toBe(1);
  });

  it('replaces the killed leader of a quiesced group', async () => {
    const { world, leader, followers, write, rest } = await start(seed);
    await rest(quiescedMs);
    world.node(leader).crash({ power: 'kept' });
    expect(await write(...followers)).toBeLessThan(timeoutMs / 10);
  });

  it.each([0, 1])(
    'elects the follower with the longer log when follower %i is behind',
    async (at) => {
      const { world, leader, followers, write, elections } = await start(seed);
      world.network.cut(leader, followers[at]!);
      await write(leader);
      world.node(leader).crash({ power: 'kept' });
      world.network.heal();
      world.network.reset(leader, followers[at]!);
      expect(await write(...followers)).toBeLessThan(timeoutMs / 10);
      expect(elections()).toBe(1);
    },
  );

  it.each([0, 1])(
    'elects a new leader quickly even if the dying leader resets two connection attempts of follower %i',
    async (at) => {
      const { world, leader, followers, write, failures, elections } = await start(seed);
      failures.set(`${followers[at]}>${leader}`, ['connection-reset', 'connection-reset']);
      world.node(leader).crash({ power: 'kept' });
      expect(await write(...followers)).toBeLessThan(timeoutMs / 10);
      expect(elections()).toBe(1);
    },
  );

  it('a follower whose connections to the dead leader keep being reset retries only a few times without backoff', async () => {
    const { world, leader, followers, failures, rest } = await start(seed);
    const left = Array<'connection-reset'>(100).fill('connection-reset');
    failures.set(`${followers[0]}>${leader}`, left);
    world.node(leader).crash({ power: 'kept' });
    await rest(timeoutMs / 2);
    expect(100 - left.length).toBeLessThan(12);
  });

  it('keeps a leader, busy or quiesced, that only one follower cannot reach', async () => {
    await expect(runBrokenLinks(seed)).resolves.toBeUndefined();
  });

  it("catches a follower up from the leader's disk once its link is back", async () => {
    await expect(runCacheMiss(seed)).resolves.toBeUndefined();
  });
});
