/**
 * Three healthy voters go through interruptions and pauses of up to five seconds, and then one crashes.
 * While no majority is in contact, no voter may lose its vote. The other two must survive the crash
 * without an operator or a recovery.
 */
import type { Manager } from '../../../src/cluster/member/manager.ts';
import { Audit } from './audit.ts';
import { ClusterWorld, type Replica } from './cluster-world.ts';
import { add, established } from './steps.ts';

const faults = ['drop', 'reset', 'delay', 'pause'] as const;
export type Fault = (typeof faults)[number];

const faultMsMax = 5_000;
const rounds = 4;
/** Longer than a voter may be silent. */
const aftermathMs = 7_000;

/** Cuts the victims off from every other replica, or pauses them. */
export async function interrupt(
  cluster: ClusterWorld,
  victims: readonly Replica[],
  fault: Fault,
  durationMs: number,
): Promise<void> {
  const { network } = cluster.world;
  for (const { name, node } of victims) {
    if (fault === 'pause') node.pause();
    for (const { name: other } of fault === 'pause' ? [] : cluster.running) {
      if (other === name) continue;
      network[fault === 'delay' ? 'clog' : 'cut'](name, other);
      network[fault === 'delay' ? 'clog' : 'cut'](other, name);
      if (fault === 'reset') network.reset(name, other);
    }
  }
  await cluster.pass(durationMs);
  network.heal();
  if (fault === 'pause') for (const { node } of victims) node.resume();
}

export function coordinatorOf(cluster: ClusterWorld): Replica | undefined {
  return cluster.running.find(({ member }) => (member?.manager as Manager)?.member.leads);
}

/** @throws an error that names the seed and what went wrong */
export async function runRandomInterruptions(seed: number): Promise<void> {
  const cluster = new ClusterWorld(seed);
  try {
    await play(cluster, seed);
  } catch (cause) {
    const story = cluster.lines.slice(-20).join('\n');
    throw new Error(`seed ${seed} (interruptions): ${(cause as Error).message}\n${story}`, {
      cause,
    });
  }
}

async function play(cluster: ClusterWorld, seed: number): Promise<void> {
  const { random } = cluster.world;
  const pick = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const tell = (what: string) => cluster.loggerOf('platform').info({}, what);
  // Idle members exchange fewer messages.
  const audit = seed % 2 === 0 ? new Audit(cluster, 400) : undefined;
  const replicas = await established(cluster, 3, { recover: pick(['manual', 'auto'] as const) });
  const hasThreeVoters = () =>
    replicas.every(({ member }) => {
      const configurations = [...(member?.engine.replicas() ?? [])].map((at) => at.configuration);
      const isSettled = configurations.every(
        ({ voters, votersOutgoing }) => voters.length === 3 && votersOutgoing.length === 0,
      );
      return member?.engine.system.roles?.voters?.length === 3 && isSettled;
    });
  await cluster.until(hasThreeVoters);
  await cluster.pass(random.below(3_000));
  for (let round = 1; round <= rounds; round++) {
    const spared = pick(replicas);
    const victims = pick([replicas, replicas.filter((each) => each !== spared), [spared]]);
    const [fault, durationMs] = [pick(faults), 100 + random.below(pick([2_000, faultMsMax - 100]))];
    tell(`${fault} of ${victims.map(({ name }) => name)} for ${durationMs} ms`);
    const linesBefore = cluster.lines.length;
    await interrupt(cluster, victims, fault, durationMs);
    // A single victim really is silent, and may lose its vote for a while.
    const isShared = victims.length > 1;
    await cluster.pass(isShared && round === rounds ? random.below(aftermathMs) : aftermathMs);
    if (!isShared) await cluster.until(hasThreeVoters);
    else if (cluster.lines.slice(linesBefore).some((line) => line.includes('took the vote')))
      throw new Error('a voter lost its vote, although no majority was in contact');
  }
  const victim = pick([coordinatorOf(cluster) ?? pick(replicas), pick(replicas)]);
  tell(`${victim.name} crashes`);
  cluster.kill(victim, pick(['kept', 'lost'] as const));
  await cluster.pass(aftermathMs);
  for (const survivor of cluster.running) await add(cluster, survivor);
  if (cluster.record!.restores > 0) throw new Error('the store needed a recovery');
  if (audit?.violations.length) throw new Error(audit.violations[0]);
}
