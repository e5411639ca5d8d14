/** Reads on a follower are linearizable, and replication to a slow one is bounded. */
import { describe, expect, it, vi } from 'vitest';
import { numbers } from '../support/rig.ts';
import {
  followerWorld,
  receivedBy,
  replicaOf,
  runDeposedPair,
  runSlowLeader,
} from '../support/simulation/follower-world.ts';
import { peersOf } from '../support/simulation/membership-world.ts';

describe('a read on a follower', () => {
  it('succeeds after a restart only once the member has caught up', async () => {
    const { w, leader, followers, nodeOf, setSyncMs } = await followerWorld();
    const node = nodeOf(followers[0]!);
    node.crash();
    await w.run(leader.store.put('key', 'new'));
    const { appliedIndex } = replicaOf(leader);
    setSyncMs(followers[0]!, 200);
    const restarted = await w.run(w.start(node.name, { peers: peersOf('abc') }));
    const localReads = receivedBy(leader, 'read-index');
    expect(await w.run(restarted.store.get('key'))).toBe('new');
    expect(localReads).not.toHaveLength(0);
    expect(replicaOf(restarted).appliedIndex).toBeGreaterThanOrEqual(appliedIndex);
  });

  it("is never newer than the follower's watches", async () => {
    const { w, leader, followers, setSyncMs } = await followerWorld();
    const { store } = followers[0]!;
    const onChange = vi.fn();
    void store.watch({ prefix: 'flag' }).next().then(onChange);
    setSyncMs(followers[0]!, 500);
    await w.run(Promise.all([leader.store.put('flag', 'on'), leader.store.put('key', 'new')]));
    expect(await w.run(store.get('key'))).toBe('new');
    expect(onChange).toHaveBeenCalled();
  });

  it('is not followed by a watch event for the value that it returned', async () => {
    const { w, leader, followers, setSyncMs } = await followerWorld();
    const { store } = followers[0]!;
    setSyncMs(followers[0]!, 500);
    await w.run(leader.store.put('key', 'seen'));
    await w.run(store.get('key'));
    const changes = store.watch({ prefix: 'key' });
    await w.run(leader.store.put('key', 'later'));
    expect((await w.run(changes.next())).value).toMatchObject({ value: 'later' });
  });

  it.each(['pause', 'crash'] as const)('succeeds after a %s of the leader', async (fault) => {
    const { w, leader, followers, nodeOf } = await followerWorld();
    nodeOf(leader)[fault]();
    expect(await w.run(followers[0]!.store.get('key'))).toBe('old');
  });

  it('does not wait for a leader that is slow to apply', async () => {
    const { w, leader, followers, setSyncMs } = await followerWorld();
    const { store } = followers[0]!;
    const changes = followers[1]!.store.watch({ prefix: 'key' });
    setSyncMs(leader, 700);
    const written = leader.store.put('key', 'new');
    await w.run(changes.next());
    expect(await w.run(store.get('key', { timeoutMs: 250 }))).toBe('new');
    await w.run(written);
  });

  it('is never served by a deposed leader', async () => {
    await expect(runDeposedPair(1)).resolves.toBeUndefined();
  });

  it('waits for committed entries that the leader has not applied', async () => {
    await expect(runSlowLeader(1)).resolves.toBeUndefined();
  });
});

it.each([0, 1])('no write waits for follower %i when it stalls', async (at) => {
  const { w, leader, followers, nodeOf } = await followerWorld();
  nodeOf(followers[at]!).pause();
  const beganMs = w.world.nowMs;
  for (const _ of numbers(20)) await w.run(leader.store.put('key', 'new'));
  expect(w.world.nowMs - beganMs).toBeLessThan(20 * 2);
});

it('a follower that has not acknowledged 4 MiB is sent no more entries', async () => {
  const { w, leader, followers, setSyncMs } = await followerWorld();
  setSyncMs(followers[0]!, 900);
  const appends = receivedBy(followers[0]!, 'append');
  for (const _ of numbers(7)) await w.run(leader.store.put('key', 'x'.repeat(2 ** 20)));
  const entries = appends.flatMap((append) => (append.type === 'append' ? append.entries : []));
  expect(entries.filter(({ data }) => data.length > 2 ** 20)).toHaveLength(4);
});
