/** A cluster of embedded stores, for tests of how followers read and replicate. */
import { assert } from '../../../../src/base/assert.ts';
import type { Message } from '../../../../src/raft/message.ts';
import { type Instance, MembershipWorld } from './membership-world.ts';

const storeGroup = 1;

export const replicaOf = ({ member }: Instance) => member.engine.replica(storeGroup)!;

/** Starts the members on steady hardware, and stores `old` under `key`. */
export async function followerWorld(names = 'abc', seed = 1, engine?: MembershipWorld['engine']) {
  const w = new MembershipWorld(seed);
  w.engine = engine ?? w.engine;
  const all = await w.cluster(names);
  const nodeOf = ({ member }: Instance) => w.world.node(member.name);
  const setSyncMs = (instance: Instance, ms: number): void => {
    const { volume } = nodeOf(instance);
    volume.faults = { ...volume.faults, operationMs: [0.05, 0.05], syncMs: [ms, ms] };
  };
  w.world.network.setFaults({ delayMs: [0.1, 0.1] });
  for (const instance of all) setSyncMs(instance, 0.2);
  for (const { store } of all) await w.run(store.put('key', 'old'));
  // Wait until the leaders are balanced, and then until the first, local reads no longer count.
  await w.pass(6_000);
  for (const { store } of all) await w.run(store.get('key'));
  await w.pass(500);
  await w.run(all[0]!.store.put('key', 'old'));
  await w.pass(20);
  const leader = all.find((instance) => replicaOf(instance).role === 'leader')!;
  const followers = all.filter((instance) => instance !== leader);
  return { w, leader, followers, nodeOf, setSyncMs };
}

/** Collects the Raft messages of one type that the store's replica on a member receives. */
export function receivedBy({ member }: Instance, type: Message['type']): Message[] {
  const messages: Message[] = [];
  member.onRaft(
    (event) => {
      if (event.group === storeGroup && event.type === 'received' && event.message.type === type)
        messages.push(event.message);
    },
    { messages: true },
  );
  return messages;
}

/** A leader and one of four followers miss an election and a write. @throws on a stale read */
export async function runDeposedPair(seed: number): Promise<void> {
  const { w, leader, followers, nodeOf } = await followerWorld('abcde', seed);
  const [reader, ...others] = followers;
  const pair = [leader, reader!].map(nodeOf);
  for (const node of pair) {
    node.pause();
    for (const { member } of others) w.world.network.clog(member.name, node.name);
  }
  await w.run(others[0]!.store.put('key', 'new', { timeoutMs: 30_000 }));
  for (const node of pair) node.resume();
  const read = reader!.store.get('key');
  await w.pass(200);
  w.world.network.heal();
  assert((await w.run(read)) === 'new', 'a deposed leader served a stale read');
}

/** The followers apply a write before the leader's disk has it. @throws on a stale read */
export async function runSlowLeader(seed: number): Promise<void> {
  const { w, leader, followers, setSyncMs } = await followerWorld('abc', seed);
  const { store } = followers[0]!;
  const changes = followers[1]!.store.watch({ prefix: 'key' });
  setSyncMs(leader, 50);
  const written = leader.store.put('key', 'new');
  assert((await w.run(changes.next())).value.value === 'new', 'the watch began too early');
  assert((await w.run(store.get('key'))) === 'new', 'a read missed a write that a watch had seen');
  await w.run(written);
}
