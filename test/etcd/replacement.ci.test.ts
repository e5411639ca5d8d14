/** Membership changes, which only operators can make. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { QuorateCluster, QuorateProcess } from './quorate-process.ts';

let cluster: QuorateCluster;
beforeAll(async () => {
  // Otherwise changes are rejected until all members have been connected for five seconds.
  cluster = await QuorateCluster.start(3, ['--strict-reconfig-check=false']);
});
afterAll(() => cluster?.stop());

async function ask(what: string, body: unknown): Promise<Record<string, unknown>> {
  const url = `${cluster.urls[0]}/v3/${what}`;
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(body) });
  return (await response.json()) as Record<string, unknown>;
}

interface Listed {
  readonly ID: string;
  readonly name: string;
  readonly peerURLs: readonly string[];
}

async function members(): Promise<readonly Listed[]> {
  return (await ask('cluster/member/list', { linearizable: true })).members as Listed[];
}

test('ignores bootstrap flags after the first start', async () => {
  const before = await members();
  const third = cluster.members[2]!;
  await third.stop();
  const args = third.args.filter((word, at) => {
    const flag = word.startsWith('--') ? word : third.args[at - 1]!;
    return !flag.startsWith('--initial-');
  });
  cluster.members[2] = new QuorateProcess(third.name, third.endpoint, args);
  await cluster.members[2].ready();
  expect(await members()).toEqual(before);
});

test('a server can join only after its peer address has been added, and exits with 0 once it has been removed', async () => {
  const [client, peer] = (await freePorts(2)) as [number, number];
  const stranger = cluster.join('m0', { client, peer });
  const refusal = `no member with the address 127.0.0.1:${peer} has been added: add it to the cluster before starting it`;
  await until('it is refused', () => stranger.log.includes(refusal));
  expect((await members()).map(({ name }) => name)).not.toContain('m0');
  const url = `http://127.0.0.1:${peer}`;
  const member = (await ask('cluster/member/add', { peerURLs: [url] })).member as Listed;
  await until('it to be known by its name', async () => {
    const there = (await members()).filter(({ peerURLs }) => peerURLs.includes(url));
    expect(there.map(({ ID }) => ID)).toEqual([member.ID]);
    return there[0]!.name === 'm0';
  });
  await stranger.ready();
  await ask('cluster/member/remove', { ID: member.ID });
  await until('it to end', () => !stranger.running);
  cluster.members.pop();
  const again = new QuorateProcess(stranger.name, stranger.endpoint, stranger.args);
  try {
    await until('it to end again', () => !again.running);
    // A removed member exits with 0, so that a supervisor does not restart it.
    expect([await stranger.stop(), await again.stop()]).toEqual([0, 0]);
    expect(again.log).toMatch(/member \d+ was removed from the cluster/);
    expect(again.log).toContain('an empty data directory and --initial-cluster-state existing');
  } finally {
    await again.stop();
  }
});

test("once a replacement member's /health returns 200, the cluster keeps its quorum when another old member is killed", async () => {
  const [, second, third] = cluster.members;
  const { ID } = (await members()).find(({ name }) => name === 'm3')!;
  await third!.stop();
  await ask('cluster/member/remove', { ID });
  const [client, peer] = (await freePorts(2)) as [number, number];
  await ask('cluster/member/add', { peerURLs: [`http://127.0.0.1:${peer}`] });
  const newcomer = cluster.join('m4', { client, peer });
  await until('the new member is healthy', async () => {
    const answer = await fetch(`http://${newcomer.endpoint}/health`).catch(() => undefined);
    return answer?.status === 200;
  });
  await second!.stop('SIGKILL');
  await until('a majority', async () => 'header' in (await ask('kv/put', { key: 'YQ==' })));
  expect(await ask('kv/range', { key: 'YQ==' })).toMatchObject({ count: '1' });
});
