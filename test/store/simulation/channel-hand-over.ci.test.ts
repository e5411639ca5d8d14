/** Channels through changes of leader, on simulated members. */
import { expect, it } from 'vitest';
import { text } from '../../../src/store/values/formats.ts';
import { ClusterWorld, type Replica } from '../../cluster/rigs/cluster-world.ts';

async function start(kind: 'cluster' | 'peers') {
  const cluster = new ClusterWorld();
  const peers = ['r1', 'r2', 'r3'].map((name) => ({ name, address: `${name}:7000` }));
  const replicas = peers.map(({ name }) =>
    cluster.start(kind === 'peers' ? { name, peers, cluster: undefined } : {}),
  );
  await cluster.run(Promise.all(replicas.map(({ opened }) => opened)));
  await cluster.pass(10_000);
  const kvOf = (replica: Replica) => replica.backend!.served!.kv;
  const { leader: id } = await cluster.run(kvOf(replicas[0]!).status());
  const leader = replicas.find((each) => kvOf(each).memberId === id)!;
  const others = replicas.filter((each) => each !== leader);
  const channels = others.map(({ store }) => store!.channel('c', text));
  /** What each store receives from the other. */
  const seen: string[][] = [[], []];
  for (const [at, channel] of channels.entries()) {
    const messages = channel.subscribe({ onGap: () => seen[at]!.push('gap') });
    await cluster.run(messages.ready);
    void (async () => {
      for await (const { value } of messages)
        if (value[0] !== `${at}`) seen[at]!.push(value.slice(1).trim());
    })();
  }
  const sent: string[] = [];
  const publishDuring = async (change: Promise<unknown>, bytes = 0): Promise<void> => {
    const published: Promise<unknown>[] = [];
    let isDone = false;
    published.push(change.finally(() => (isDone = true)));
    for (let left = 30; left > 0; left -= Number(isDone)) {
      const number = `${sent.length}`;
      sent.push(number);
      for (const [at, channel] of channels.entries())
        published.push(channel.publish(`${at}${number}`.padEnd(bytes)));
      await cluster.pass(3);
    }
    await cluster.run(Promise.all(published));
    await cluster.pass(1_000);
  };
  const moveTo = (replica: Replica) =>
    kvOf(replica).moveLeader(kvOf(replica).memberId, { passOn: true });
  return { cluster, leader, others, channels, seen, sent, publishDuring, moveTo };
}

it.each(['cluster', 'peers'] as const)('with %s, planned changes drop nothing', async (kind) => {
  const t = await start(kind);
  await t.publishDuring(t.moveTo(t.others[0]!));
  await t.publishDuring(t.moveTo(t.leader));
  await t.publishDuring(t.cluster.sleep(30).then(() => t.cluster.stop(t.leader)));
  expect(t.seen).toEqual([t.sent, t.sent]);
});

it('a backlog moves to the next leader', async () => {
  const t = await start('peers');
  const closing = t.cluster.sleep(30).then(() => t.cluster.stop(t.leader));
  await t.publishDuring(closing, 100_000);
  expect(t.seen).toEqual([t.sent, t.sent]);
});

it('a crash of the leader is a gap', async () => {
  const t = await start('peers');
  t.cluster.kill(t.leader);
  await t.cluster.pass(5_000);
  await t.cluster.run(t.channels[0]!.publish('0after'));
  await t.cluster.pass(100);
  expect(t.seen).toEqual([['gap'], ['gap', 'after']]);
});
