/**
 * Carries out a fault schedule: starts and ends each fault on time, and finally heals everything.
 */
import { healthyDisk } from '../disk-faults.ts';
import { healthyLink } from '../network.ts';
import type { SimCluster } from './cluster.ts';
import { kinds, leaderOf } from './fault-kinds.ts';
import type { FaultKind, Plan, PlannedFault } from './plan.ts';
import { type FaultContext, Repairs } from './repairs.ts';

export class Faults {
  /** Whether the plan has any faults. */
  readonly planned: boolean;
  readonly repairs: Repairs;
  /** How many faults of each kind were injected. */
  readonly counts = new Map<FaultKind, number>();
  readonly #cluster: SimCluster<unknown>;
  readonly #context: FaultContext;
  #active = true;

  constructor(cluster: SimCluster<unknown>, plan: Plan) {
    this.#cluster = cluster;
    this.planned = plan.faults.length > 0;
    this.repairs = new Repairs(cluster);
    this.#context = {
      cluster,
      repairs: this.repairs,
      active: () => this.#active,
      later: (delayMs, label, action) =>
        cluster.world.after(delayMs, label, () => {
          if (this.#active) action();
        }),
      record: (text, member) => cluster.story.record('fault', member, text),
      isOnlyKind: (kind) => [...this.counts.keys()].every((each) => each === kind),
    };
    for (const fault of plan.faults) {
      cluster.world.after(fault.atMs, `fault: ${fault.kind}`, () => this.#inject(fault));
    }
  }

  #inject(fault: PlannedFault): void {
    if (!this.#active) return;
    const { present } = this.#cluster;
    const leader = fault.atLeader ? leaderOf(this.#context) : undefined;
    const target = leader ?? present[fault.member % present.length]!;
    if (!kinds[fault.kind](this.#context, target, fault)) return;
    this.counts.set(fault.kind, (this.counts.get(fault.kind) ?? 0) + 1);
  }

  /** Ends all faults and restarts every member except those in `dead`, which stay down. */
  heal(dead: ReadonlySet<string>): void {
    this.#active = false;
    const cluster = this.#cluster;
    const { network } = cluster.world;
    network.heal();
    network.setFaults(healthyLink);
    for (const name of cluster.names) {
      const node = cluster.node(name);
      node.resume();
      node.volume.faults = healthyDisk;
      node.volume.clearFailures();
      node.volume.capacityBytes = 2 ** 25;
      node.clocks.rate = 1;
      if (cluster.gone.has(name)) continue;
      // Restarting the process cancels any crash that is still scheduled.
      if (node.running) cluster.crash(name, 'kept');
      if (!dead.has(name)) cluster.restart(name);
    }
  }
}
