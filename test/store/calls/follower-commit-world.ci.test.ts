/** Over slow links, a follower commits its own writes, and reads elsewhere still see them. */
import { describe, expect, it, vi } from 'vitest';
import { awaitedMax } from '../../../src/engine/group/replica.ts';
import { localResultLimits } from '../../../src/kv/store/local-results.ts';
import { toleratesStaleState } from '../../../src/kv/store/stale-waits.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
} from '../../../src/primitives/native/protocol.ts';
import { numbers } from '../support/rig.ts';
import {
  distantWorld,
  hopMs,
  runLoneCopy,
  runRandomFaults,
  runUnacknowledgedWrite,
} from '../support/simulation/distant-world.ts';
import { replicaOf } from '../support/simulation/follower-world.ts';
import type { MembershipWorld } from '../support/simulation/membership-world.ts';

async function hopsOf(w: MembershipWorld, call: Promise<unknown>): Promise<number> {
  const beganMs = w.world.nowMs;
  await w.run(call);
  return Math.round((w.world.nowMs - beganMs) / hopMs);
}

describe("a follower's write", () => {
  it.each([
    ['ab', 2],
    ['abc', 2],
    ['abcde', 4],
  ])('among %s takes %i hops', async (names, hops) => {
    const { w, followers } = await distantWorld(names);
    for (const { store } of followers) expect(await hopsOf(w, store.put('key', 'new'))).toBe(hops);
  });

  it('waits for the leader until every member supports announcements', async () => {
    const { w, followers } = await distantWorld();
    const { store, member } = followers[0]!;
    vi.spyOn(member.engine, 'knows').mockImplementation((name) => name !== 'follower-commit');
    expect(await hopsOf(w, store.put('key', 'new'))).toBe(4);
  });

  it('waits for the leader if it is large', async () => {
    const { w, followers } = await distantWorld();
    const value = 'x'.repeat(localResultLimits.batchBytes);
    expect(await hopsOf(w, followers[0]!.store.put('key', value))).toBe(4);
  });

  it('is not announced over fast links', async () => {
    const { leader } = await distantWorld('abc', 1, 0.1);
    expect(replicaOf(leader).raft.core.announcedIndex).toBe(0);
  });

  it("and its next read do not wait for the follower's slow disk", async () => {
    const { w, followers, setSyncMs } = await distantWorld();
    const { store } = followers[0]!;
    setSyncMs(followers[0]!, 500);
    expect(await hopsOf(w, store.put('key', 'new'))).toBe(4);
    expect(await hopsOf(w, store.get('key'))).toBe(2);
  });

  it('returns its own result among overlapping writes', async () => {
    const { w, followers } = await distantWorld();
    const sums = numbers(20).map(async (at) => {
      await w.sleep(2 * at);
      return followers[at % 2]!.store.counter(`n${at % 2}`).add(1 + (at % 2));
    });
    const expected = numbers(20).map((at) => (1 + (at >> 1)) * (1 + (at % 2)));
    expect(await w.run(Promise.all(sums))).toEqual(expected);
  });

  it('is seen by reads before the leader has an acknowledgement', async () => {
    await expect(runUnacknowledgedWrite(1)).resolves.toBeUndefined();
  });

  it("is not completed before it is on the leader's disk", async () => {
    await expect(runLoneCopy(1)).resolves.toBeUndefined();
  });

  it.each(numbers(3))('stays linearizable under random faults (seed %i)', async (seed) => {
    expect(await runRandomFaults(seed)).toBeGreaterThan(10);
  });
});

describe('a wait on the leader, for a message that only a follower has committed', () => {
  async function waiting() {
    const { w, leader, followers, cut } = await distantWorld();
    const published = followers[0]!.store.topic('news').publish('first');
    await w.pass(1.5 * hopMs);
    for (const follower of followers) cut(follower, leader);
    await w.run(published);
    const calls = [['topic-follow', { topic: 'news', after: 1, peek: true }, 0]];
    return {
      w,
      polled: leader.kv.storeRequest(encodeMessage(messageKinds.poll, JSON.stringify({ calls }))),
    };
  }

  it('starts once the leader has the message', async () => {
    const { w, polled } = await waiting();
    w.world.network.heal();
    const [result] = decodeMessage<{ results: unknown[][] }>(await w.run(polled)).header.results;
    expect(result![0]).toMatchObject({ from: 1, isEnd: true });
  });

  it('fails when the leader steps down', async () => {
    const { w, polled } = await waiting();
    await expect(w.run(polled)).rejects.toMatchObject({ code: 'no-leader' });
  });
});

it.each([
  [['queue-ready', 'queue-finished'], true],
  [['queue-ready', 'topic-follow'], false],
])('the waits %j start at once: %s', (names, expected) => {
  const added = names.map((name, id) => [id, [name, null, 0]]);
  const json = JSON.stringify({ session: 's', sequence: 0, waitMs: 0, added, removed: [] });
  expect(toleratesStaleState(encodeMessage(messageKinds.waits, json))).toBe(expected);
});

describe('a new watch on the leader', () => {
  it("starts after a follower's completed write by default", async () => {
    const { w, leader, followers } = await distantWorld('abc', 1, hopMs, {});
    const { store } = followers[0]!;
    const first = store.put('key', 'before').then(async () => {
      const watch = leader.store.watch({ prefix: 'key' });
      await store.put('key', 'after');
      return watch.next();
    });
    expect((await w.run(first)).value).toMatchObject({ value: 'after' });
  });

  it('misses no write that is announced during the read before it', async () => {
    const { w, leader, followers } = await distantWorld();
    const written = followers[0]!.store.put('key', 'new');
    const seen = leader.store.get('key').then(async (read) => {
      const { value } = await leader.store.watch({ prefix: 'key' }).next();
      return [read, value];
    });
    expect(await w.run(seen)).toMatchObject(['old', { value: 'new' }]);
    await w.run(written);
  });
});

describe('with slow disks', () => {
  it('the leader forgets the announcements that its disk has made useless, and bounds the rest', async () => {
    const { w, leader, followers, setSyncMs } = await distantWorld();
    const replica = replicaOf(leader);
    setSyncMs(leader, 500);
    const written = followers[0]!.store.put('key', 'new');
    await w.pass(1.5 * hopMs);
    expect(replica.awaited).toHaveLength(1);
    for (const _ of numbers(awaitedMax)) replica.announceTo(replica.awaited[0]!.member);
    expect(replica.awaited).toHaveLength(awaitedMax);
    await w.pass(4 * hopMs);
    expect(replica.awaited).toEqual([]);
    await w.run(written);
  });

  it("the leader's reads stop waiting for the followers' writes", async () => {
    const { w, leader, followers, setSyncMs } = await distantWorld();
    const { store } = followers[0]!;
    for (const each of followers) setSyncMs(each, 300);
    await w.run(store.put('other', '1'));
    const written = store.put('other', '2');
    await w.pass(2 * hopMs);
    expect(await hopsOf(w, leader.store.get('key'))).toBe(2);
    for (const each of followers) setSyncMs(each, 0.2);
    await w.run(written);
    await w.run(store.put('other', '3'));
    expect(await hopsOf(w, store.put('other', '4'))).toBe(2);
  });

  it('a follower returns to reading on the leader', async () => {
    const { w, followers, setSyncMs } = await distantWorld();
    for (const round of numbers(10)) {
      if (round === 5) setSyncMs(followers[1]!, 800);
      const written = followers[0]!.store.put('key', 'new');
      await w.pass(1);
      expect(await hopsOf(w, followers[1]!.store.get('key'))).toBeLessThan(round === 5 ? 12 : 5);
      await w.run(written);
    }
  });

  it("a handler's signal fires before its item times out", async () => {
    const { w, leader, followers, setSyncMs } = await distantWorld();
    const queue = followers[0]!.store.queue<string>('jobs', undefined, { visibilityMs: 2_000 });
    const aborted = vi.fn();
    void queue.work(
      (item, { signal }) =>
        item === 'slow' && new Promise(() => signal.addEventListener('abort', aborted)),
    );
    await w.run(queue.push('fast'));
    await w.pass(500);
    await w.run(leader.store.queue('jobs', undefined, { visibilityMs: 2_000 }).push('slow'));
    for (const each of followers) setSyncMs(each, 400);
    await w.pass(2_000 + 6 * hopMs);
    expect(aborted).toHaveBeenCalled();
  });
});

it("another follower's writes do not keep delaying a follower's reads", async () => {
  const { w, followers } = await distantWorld();
  const hops: number[] = [];
  for (const _ of numbers(150)) {
    const written = followers[0]!.store.put('key', 'new');
    await w.pass(1);
    hops.push(await hopsOf(w, followers[1]!.store.get('key')));
    await w.run(written);
  }
  expect(new Set(hops.slice(1))).toEqual(new Set([2]));
});
