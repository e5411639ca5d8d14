/**
 * A member that stops by itself reports the reason and exit code, even while it is serving
 * requests.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QuorateCluster, type QuorateProcess } from '../etcd/quorate-process.ts';
import { patienceMs, until } from '../processes/waiting.ts';
import { ask, base64, fill, keysOf } from './gateway-keys.ts';

let cluster: QuorateCluster;
beforeAll(async () => {
  cluster = await QuorateCluster.start(3, ['--strict-reconfig-check=false']);
  await fill(cluster.members[0]!);
});
afterAll(() => cluster?.stop());

/** Sends long and short requests in turn until the member exits. */
async function untilEnded(member: QuorateProcess): Promise<number | null> {
  const url = `http://${member.endpoint}`;
  const watch = { create_request: { key: 'AA==', range_end: 'AA==' } };
  const requests = [
    () => keysOf(member),
    () => ask(member, 'kv/put', { key: 'eA==', value: 'eA==' }),
    () => ask(member, 'kv/range', { key: base64('key 42') }),
    () => ask(member, 'watch', watch),
    () => fetch(`${url}/metrics`).then((answer) => answer.text()),
    () => fetch(`${url}/health`).then((answer) => answer.text()),
  ];
  const busy = requests.map(async (request) => {
    while (member.running) await request().catch(() => {});
  });
  await until(`${member.name} has ended`, () => !member.running);
  await Promise.all(busy);
  return member.stop();
}

test('a removed member reports why it exits', async () => {
  const [first, , third] = cluster.members;
  const { members } = (await ask(first!, 'cluster/member/list', {})) as {
    readonly members: readonly { readonly ID: string; readonly name: string }[];
  };
  const { ID } = members.find(({ name }) => name === third!.name)!;
  const ended = untilEnded(third!);
  await ask(first!, 'cluster/member/remove', { ID });
  expect(await ended).toBe(0);
  // The last output can arrive after the exit.
  await expect
    .poll(() => third!.log, { timeout: patienceMs })
    .toMatch(/\(removed-member\)\nTo rejoin .*\s*$/);
});
