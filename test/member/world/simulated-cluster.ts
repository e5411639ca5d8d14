/** Processes in the simulator's world that a test can crash and restart. Subclasses add a workload. */
import type { Ports } from '../../../src/ports/ports.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { World, type WorldOptions } from '../../../src/sim/world.ts';

export abstract class SimulatedCluster {
  readonly world: World;
  readonly names: readonly string[] = ['a', 'b', 'c'];
  protected readonly settling: { readonly eventsPerSettling?: number } = {};

  constructor(options: WorldOptions) {
    this.world = new World({ trap: true, ...options });
  }

  /** The invariants that were broken so far. Called after every event. */
  protected abstract violations(): readonly string[];
  /** Whether the program on a node has stopped by itself. */
  protected abstract hasEnded(name: string): boolean;
  /** The current state, for the message of a timeout. */
  abstract describe(): string;

  /** Runs `program` on every node, now and after each restart. */
  protected start(
    capacityBytes: number,
    program: (name: string, ports: Ports) => Promise<void>,
  ): void {
    for (const name of this.names) {
      this.world.node(name, { capacityBytes }).run((ports) => void program(name, ports));
    }
  }

  node(name: string): SimNode {
    return this.world.node(name);
  }

  crash(name: string, power: 'lost' | 'kept' = 'lost'): void {
    this.node(name).crash({ power });
  }

  /** Restarts a node that has crashed, or whose program has stopped. */
  restart(name: string): void {
    const node = this.node(name);
    if (node.running) {
      if (!this.hasEnded(name)) return;
      node.crash({ power: 'kept' });
    }
    node.restart();
  }

  /** Runs until `condition` holds, and fails as soon as an invariant is broken. */
  async until(condition: () => boolean, limitMs: number): Promise<void> {
    try {
      await this.world.settleUntil(() => this.violations().length > 0 || condition(), {
        limitMs,
        ...this.settling,
      });
    } catch (cause) {
      throw new Error(`not within ${limitMs} ms: ${condition}\n${this.describe()}`, { cause });
    }
    const violations = this.violations();
    if (violations.length > 0) throw new Error(violations.slice(0, 5).join('\n'));
  }

  async pass(durationMs: number): Promise<void> {
    let over = false;
    this.world.after(durationMs, 'time is up', () => {
      over = true;
    });
    await this.until(() => over, durationMs + 1);
  }
}
