/** Followers pass small reads to the leader, which replicates to a spare follower in batches. */
import { describe, expect, it, vi } from 'vitest';
import { deferMs } from '../../../src/engine/deferred-appends.ts';
import { leaderReadLimits } from '../../../src/kv/store/follower-policy.ts';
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
  it("returns the latest value without waiting for the follower's disk", async () => {
    const { w, leader, followers, setSyncMs } = await followerWorld();
    const slow = followers[0]!;
    setSyncMs(slow, 500);
    await w.run(leader.store.put('key', 'new'));
    await w.run(leader.store.counter('n').add(7));
    expect(await w.run(slow.store.get('key'))).toBe('new');
    expect(await w.run(slow.store.counter('n').get())).toBe(7);
    expect(replicaOf(slow).appliedIndex).toBeLessThan(replicaOf(leader).appliedIndex);
  });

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

  it('runs locally for many keys at once, and for a large value', async () => {
    const { w, leader, followers } = await followerWorld();
    const { store } = followers[0]!;
    const large = 'x'.repeat(leaderReadLimits.responseBytes + 1);
    await w.run(leader.store.put('large', large));
    const localReads = receivedBy(leader, 'read-index');
    await w.run(store.get('key'));
    expect(localReads).toHaveLength(0);
    await w.run(Promise.all(numbers(leaderReadLimits.calls + 1).map((at) => store.get(`${at}`))));
    expect(localReads).toHaveLength(1);
    expect(await w.run(store.get('large'))).toBe(large);
    expect(localReads).toHaveLength(2);
  });

  it('runs locally until every member supports forwarding', async () => {
    const { w, leader, followers } = await followerWorld();
    const { store, member } = followers[0]!;
    vi.spyOn(member.engine, 'knows').mockImplementation((name) => name < 'release-0.4');
    const localReads = receivedBy(leader, 'read-index');
    expect(await w.run(store.get('key'))).toBe('old');
    expect(localReads).toHaveLength(1);
  });

  it.each(['pause', 'crash'] as const)('succeeds after a %s of the leader', async (fault) => {
    const { w, leader, followers, nodeOf } = await followerWorld();
    nodeOf(leader)[fault]();
    expect(await w.run(followers[0]!.store.get('key'))).toBe('old');
  });

  it('runs locally if the leader is slow to apply', async () => {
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

describe('replication to followers that read through the leader', () => {
  const calls = 60;

  async function started(names?: string) {
    const world = await followerWorld(names);
    const { w, leader, followers } = world;
    // Followers accept batches only under steady traffic.
    for (const _ of numbers(130))
      await w.run(Promise.all([w.sleep(15), ...followers.map(({ store }) => store.get('key'))]));
    const appends = followers.map((follower) => receivedBy(follower, 'append'));
    /** Returns the duration of each call. */
    const repeat = async (call: () => Promise<unknown> = () => leader.store.put('key', 'new')) => {
      const durationsMs: number[] = [];
      for (const _ of numbers(calls)) {
        const beganMs = w.world.nowMs;
        await w.run(call());
        durationsMs.push(w.world.nowMs - beganMs);
      }
      return durationsMs;
    };
    return { ...world, appends, repeat };
  }

  it.each(['abc', 'abcde'])('sends each write only to a majority of %s at once', async (names) => {
    const { w, leader, followers, appends, repeat } = await started(names);
    expect(Math.max(...(await repeat()))).toBeLessThan(deferMs / 2);
    expect(appends.flat().length).toBeLessThan(0.7 * calls * followers.length);
    const { appliedIndex } = replicaOf(leader);
    await w.pass(deferMs + 2);
    for (const each of followers)
      expect(replicaOf(each).appliedIndex).toBeGreaterThanOrEqual(appliedIndex);
  });

  it('delays no write with two voters', async () => {
    const { repeat } = await started('ab');
    expect(Math.max(...(await repeat()))).toBeLessThan(deferMs / 2);
  });

  it.each([
    ['write', 0],
    ['write', 1],
    ['read', 0],
    ['read', 1],
  ])('delays at most one %s when follower %i stalls', async (kind, at) => {
    const { leader, followers, nodeOf, repeat } = await started();
    await repeat();
    nodeOf(followers[at]!).pause();
    const durationsMs = await repeat(kind === 'read' ? () => leader.store.get('key') : undefined);
    expect(durationsMs.filter((ms) => ms > 2).length).toBeLessThanOrEqual(1);
    expect(Math.max(...durationsMs)).toBeLessThan(deferMs + 2);
  });

  it.each([0, 1])('stops waiting for follower %i when its disk becomes slow', async (at) => {
    const { followers, setSyncMs, repeat } = await started();
    await repeat();
    setSyncMs(followers[at]!, 4);
    expect((await repeat()).filter((ms) => ms > 2).length).toBeLessThan(calls / 6);
  });

  it('does not delay the reads that a follower runs locally', async () => {
    const { followers, repeat } = await started();
    const durationsMs = await repeat(async () => {
      await followers[0]!.store.put('key', 'new');
      await Promise.all(
        followers.map(({ store }) =>
          store.entries({ prefix: 'key' })[Symbol.asyncIterator]().next(),
        ),
      );
    });
    expect(Math.max(...durationsMs)).toBeLessThan(deferMs / 2);
  });

  it('does not delay the events of an active watch', async () => {
    const { followers, repeat } = await started();
    const { store } = followers[0]!;
    const changes = store.watch({ prefix: 'key' });
    const round = () => Promise.all([store.put('key', 'new'), changes.next()]);
    expect(Math.max(...(await repeat(round)))).toBeLessThan(deferMs / 2);
  });
});

it('a follower that has not acknowledged 4 MiB is sent no more entries', async () => {
  const { w, leader, followers, setSyncMs } = await followerWorld();
  setSyncMs(followers[0]!, 900);
  const appends = receivedBy(followers[0]!, 'append');
  for (const _ of numbers(7)) await w.run(leader.store.put('key', 'x'.repeat(2 ** 20)));
  const entries = appends.flatMap((append) => (append.type === 'append' ? append.entries : []));
  expect(entries.filter(({ data }) => data.length > 2 ** 20)).toHaveLength(4);
});
