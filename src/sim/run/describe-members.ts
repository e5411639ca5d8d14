/** Describes each member's state for failure messages. */
import type { SimCluster } from './cluster.ts';

/** A line for each member. */
export function describeMembers(cluster: SimCluster<unknown>): string[] {
  return cluster.present.map((name) => {
    const life = cluster.running(name);
    if (life === undefined) {
      const why = cluster.node(name).running ? (cluster.life(name)?.ended ?? 'opening') : 'is down';
      return `${name}: not participating: ${why}`;
    }
    const { engine } = life;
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
    const waiting = life.taps?.waiting.length ?? 0;
    return `${name} (id ${engine.self}): ${groups.join('; ')}; ${waiting} requests pending`;
  });
}
