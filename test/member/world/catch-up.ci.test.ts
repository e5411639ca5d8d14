/** Joining and returning members must receive the state that they lack. */
import { expect, it } from 'vitest';
import { registerRun } from '../../../src/sim/registers/register-run.ts';
import { SimCluster } from '../../../src/sim/run/cluster.ts';
import { quickHardware } from '../../../src/sim/run/plan.ts';
import { isMembershipStable } from '../../../src/sim/run/repairs.ts';

/** A stable three-member cluster under light load. */
async function threeMembers(seed: number): Promise<SimCluster<unknown>> {
  const { application } = registerRun().subject;
  const options = { seed, members: 3, clientsPerMember: 1, thinkMs: 50, hardware: quickHardware };
  const cluster: SimCluster<unknown> = new SimCluster({ ...options, application });
  const all = () => cluster.names.every((name) => cluster.running(name) !== undefined);
  await cluster.until(() => all() && isMembershipStable(cluster), 20_000);
  return cluster;
}

it('a joining member is sent the snapshot again when the first snapshot message is lost', async () => {
  const cluster = await threeMembers(902);
  const lost = new Set<number>();
  for (const name of cluster.names) {
    const { peers } = cluster.running(name)!.engine;
    const send = peers.send.bind(peers);
    peers.send = (to, group, message) => {
      if (message.type !== 'snapshot' || lost.has(group)) send(to, group, message);
      else lost.add(group);
    };
  }
  cluster.join();
  await cluster.until(
    () => cluster.running('d') !== undefined && isMembershipStable(cluster),
    20_000,
  );
  expect(lost).toContain(0);
  expect(cluster.findings.all).toEqual([]);
});

// The returning member can learn of the new ones only from a member that it already knows.
it('a returning member learns of members added meanwhile, even if one of them leads', async () => {
  const cluster = await threeMembers(901);
  const takesPart = (name: string) => cluster.running(name) !== undefined;
  cluster.crash('c');
  cluster.join();
  await cluster.until(() => takesPart('d') && isMembershipStable(cluster), 20_000);
  const system = (name: string) => cluster.running(name)!.engine.replica(0)!;
  const target = cluster.ids.get('d')!;
  const leader = ['a', 'b', 'd'].find((name) => system(name).role === 'leader')!;
  if (leader !== 'd') system(leader).step({ type: 'transfer-leadership', target });
  await cluster.until(() => system('d').role === 'leader', 20_000);
  cluster.restart('c');
  await cluster.until(() => takesPart('c') && isMembershipStable(cluster), 20_000);
  const { members } = cluster.running('c')!.engine.system.state;
  expect(members.map(({ name }) => name)).toEqual(['a', 'b', 'c', 'd']);
  expect(cluster.findings.all).toEqual([]);
});

it('a returning member forms a quorum with only members added while it was offline', async () => {
  const cluster = await threeMembers(903);
  const takesPart = (name: string) => cluster.running(name) !== undefined;
  cluster.crash('c');
  for (const name of ['d', 'e']) {
    cluster.join();
    await cluster.until(() => takesPart(name) && isMembershipStable(cluster), 20_000);
  }
  for (const name of ['a', 'b']) cluster.crash(name);
  cluster.restart('c');
  const left = ['c', 'd', 'e'];
  const leads = (name: string) => cluster.running(name)?.engine.replica(0)?.role === 'leader';
  await cluster.until(() => left.every(takesPart) && left.some(leads), 20_000);
  expect(cluster.findings.all).toEqual([]);
});
