/** Describes each member's state for failure messages. */
import type { SimCluster } from './cluster.ts';

/** Returns one line per member. */
export function describeMembers(cluster: SimCluster<unknown>): string[] {
  return cluster.present.map((name) => {
    const incarnation = cluster.running(name);
    if (incarnation === undefined) {
      const reason = cluster.node(name).running
        ? (cluster.incarnationOf(name)?.ended ?? 'opening')
        : 'is down';
      return `${name}: not participating: ${reason}`;
    }
    const { engine } = incarnation;
    const groups = [0, ...engine.system.state.groups.map(({ id }) => id)].map((id) => {
      const replica = engine.replica(id);
      if (replica === undefined) return `group ${id} is not open`;
      const { role, term, leader, commit, lastIndex, configuration } = replica.raft.status();
      const { voters, learners } = configuration;
      return (
        `group ${id}: ${role} of ${leader} in term ${term}, applied ${replica.appliedIndex}, ` +
        `commit ${commit} of ${lastIndex}, voters ${voters}, learners ${learners}`
      );
    });
    const waiting = incarnation.taps?.waiting.length ?? 0;
    return `${name} (id ${engine.self}): ${groups.join('; ')}; ${waiting} requests pending`;
  });
}
