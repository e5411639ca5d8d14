/** A cluster with slow links, whose followers commit their own writes. Scenarios throw on a violation. */
import { assert } from '../../../../src/base/assert.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { SeededRandom } from '../../../../src/base/seeded-random.ts';
import { probesPerSeries, seriesEveryMs } from '../../../../src/kv/store/leader-distance.ts';
import { followerWorld, replicaOf } from './follower-world.ts';
import { type Instance, peersOf } from './membership-world.ts';

export const hopMs = 5;

export async function distantWorld(
  names = 'abc',
  seed = 1,
  delayMs = hopMs,
  options: object = { followerCommit: true },
) {
  const world = await followerWorld(names, seed, undefined, { delayMs, options });
  const { w, followers } = world;
  await w.pass(seriesEveryMs);
  await w.run(Promise.all(followers.map(({ store }) => store.put('key', 'old'))));
  await w.pass(2 * delayMs * probesPerSeries);
  /** Holds back what one member sends to another. */
  const cut = (from: Instance, to: Instance): void =>
    w.world.network.clog(from.member.name, to.member.name);
  return { ...world, cut };
}

/** A follower completes a write, and the leader gets no acknowledgement for a while. */
export async function runUnacknowledgedWrite(seed: number): Promise<void> {
  const { w, leader, followers, setSyncMs, cut } = await distantWorld('abc', seed);
  const [writer, other] = followers as [Instance, Instance];
  setSyncMs(other, 60);
  const written = writer.store.put('key', 'new');
  await w.pass(1.5 * hopMs);
  cut(writer, leader);
  await w.run(written);
  assert(
    replicaOf(leader).raft.core.log.committed < replicaOf(writer).appliedIndex,
    'the leader committed first',
  );
  const reads = await w.run(Promise.all([leader, other].map(({ store }) => store.get('key'))));
  assert(reads.join() === 'new,new', 'a read missed a write that a follower had completed');
}

/** Only a follower has synced its write when it and the leader lose power. It does not return. */
export async function runLoneCopy(seed: number): Promise<void> {
  const { w, leader, followers, nodeOf, setSyncMs, cut } = await distantWorld('abc', seed);
  const [writer, other] = followers as [Instance, Instance];
  setSyncMs(leader, 200);
  cut(leader, other);
  // The leader does not even write the follower's entry until this one is synced.
  void Promise.allSettled([leader.store.put('earlier', '')]);
  const written = writer.store.put('key', 'new').then(() => true);
  const isCompleted = await w.run(Promise.race([written, w.sleep(100)]));
  for (const each of [leader, ...followers]) nodeOf(each).crash();
  w.world.network.heal();
  setSyncMs(leader, 0.2);
  const starts = [leader, other].map(({ member }) =>
    w.start(member.name, { peers: peersOf('abc') }),
  );
  const [restarted] = await w.run(Promise.all(starts));
  const value = await w.run(restarted!.store.get('key'));
  assert(!isCompleted || value === 'new', 'a completed write was lost');
}

/**
 * Every member adds to a counter and reads it, under random faults.
 * @returns how many additions completed before the leader had committed them
 */
export async function runRandomFaults(seed: number): Promise<number> {
  const { w, leader, followers, nodeOf, setSyncMs, cut } = await distantWorld('abc', seed);
  const random = new SeededRandom(seed);
  const all = [leader, ...followers];
  const sums = new Set<number>();
  const violations: unknown[] = [];
  const counts = { seen: 0, started: 0, early: 0 };
  let isRunning = true;
  const call = async (instance: Instance): Promise<void> => {
    const counter = instance.store.counter('n');
    const added = random.below(2);
    const valueMin = counts.seen + added;
    counts.started += added;
    const value = await (added ? counter.add(1) : counter.get());
    assert(
      value >= valueMin && value <= counts.started,
      `got ${value}, expected ${valueMin} to ${counts.started}`,
    );
    counts.seen = Math.max(counts.seen, value);
    if (!added) return;
    assert(!sums.has(value), `two additions returned ${value}`);
    sums.add(value);
    const { role, appliedIndex } = replicaOf(instance);
    const isAhead = all
      .map(replicaOf)
      .some(({ role, raft }) => role === 'leader' && raft.core.log.committed < appliedIndex);
    if (role === 'follower' && isAhead) counts.early++;
  };
  const traffic = async (): Promise<void> => {
    while (isRunning) {
      await w.sleep(random.below(4 * hopMs));
      call(all[random.below(3)]!).catch(
        (error) => error instanceof QuorateError || violations.push(error),
      );
    }
  };
  w.world.network.setFaults({ delayMs: [0.7 * hopMs, 1.3 * hopMs] });
  void traffic();
  for (let round = 0; round < 8; round++) {
    const at = random.below(3);
    const victim = all[at]!;
    for (const each of all) setSyncMs(each, [0.2, 3, 30][random.below(3)]!);
    await w.pass(1_000);
    if (random.below(3) > 0) cut(victim, all[(at + 1) % 3]!);
    if (random.below(3) > 0) cut(victim, all[(at + 2) % 3]!);
    await w.pass(random.below(2) ? 30 : 2_500);
    const crashes = random.below(2) === 0;
    if (crashes) nodeOf(victim).crash();
    w.world.network.heal();
    if (crashes) all[at] = await w.run(w.start(victim.member.name, { peers: peersOf('abc') }));
  }
  isRunning = false;
  for (const each of all) await w.run(call(each));
  assert(violations.length + w.errors.length === 0, [...violations, ...w.errors].join('; '));
  return counts.early;
}
