/** Opens complete agents, one by one, on simulated machines and virtual time. */
import type { Gossip, GossipConfig } from '../../src/gossip/api.ts';
import { openGossipOn } from '../../src/gossip/open.ts';
import { re2Patterns } from '../../src/platform/re2-patterns.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import type { LinkFaults } from '../../src/sim/network.ts';
import { World } from '../../src/sim/world.ts';

export class SimulatedAgents {
  readonly world: World;
  /** The warnings and errors of all agents, as `machine: message facts`. */
  readonly warnings: string[] = [];

  constructor(seed = 1, network: Partial<LinkFaults> = {}) {
    this.world = new World({ seed, network });
  }

  address(machine: string): string {
    return `${this.world.node(machine).ip}:7946`;
  }

  /** Starts an agent, which has its machine's name by default. Pass time for it to resolve. */
  open(
    machine: string,
    config: GossipConfig = {},
    warned = (_facts: object, _message: string) => {},
  ) {
    const node = this.world.node(machine);
    if (!node.running) node.restart();
    const warn = (facts: object, message: string) => {
      if (message.startsWith('INSECURE')) return;
      this.warnings.push(`${machine}: ${message} ${JSON.stringify(facts)}`);
      warned(facts, message);
    };
    const { ports } = node;
    const host = {
      ...ports,
      logger: { ...silentLogger, warn, error: warn },
      patterns: re2Patterns,
      place: (name: string) => ({ disk: ports.disk, name }),
      hostName: machine,
      runtime: {},
    };
    return openGossipOn(host, { bind: this.address(machine), allowInsecure: true, ...config });
  }

  /** Opens an agent that joins the agents on `seeds`, and waits for it. */
  start(
    machine: string,
    seeds: readonly string[] = [],
    config: GossipConfig = {},
  ): Promise<Gossip> {
    const join = seeds.map((seed) => this.address(seed));
    return this.settle(this.open(machine, { join, ...config }));
  }

  crash(machine: string): void {
    const node = this.world.node(machine);
    if (node.running) node.crash();
  }

  async pause(machine: string, durationMs: number): Promise<void> {
    this.world.node(machine).pause();
    await this.pass(durationMs);
    this.world.node(machine).resume();
  }

  setClockError(machine: string, errorMs: number): void {
    this.world.node(machine).clocks.wallOffsetMs = errorMs;
  }

  pass(durationMs: number): Promise<void> {
    return this.world.settleTo(this.world.nowMs + durationMs);
  }

  /** Passes time until the promise settles, and fails if that takes longer than `limitMs`. */
  async settle<T>(promise: Promise<T>, limitMs = 30_000): Promise<T> {
    let isSettled = false;
    const done = () => {
      isSettled = true;
    };
    promise.then(done, done);
    await this.world.settleUntil(() => isSettled, { limitMs });
    return promise;
  }
}
