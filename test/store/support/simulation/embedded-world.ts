/**
 * Instances of a service in a simulated world: three embed a member, and one connects to them. They
 * lock, lead, schedule, count and queue while a test injects faults, and all invariants are checked
 * at the end.
 */
import { QuorateError } from '../../../../src/base/errors.ts';
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';
import { connectOn } from '../../../../src/client/client.ts';
import type { Tuning } from '../../../../src/member/startup-options.ts';
import type { Ports } from '../../../../src/ports/ports.ts';
import { connectMembersOn } from '../../../../src/store/connect.ts';
import type { Store } from '../../../../src/store.ts';
import { SimulatedCluster } from '../../../member/world/simulated-cluster.ts';
import { openStoreOn } from '../open-store-on.ts';
import { Invariants } from './invariants.ts';
import { type Incarnation, type WorkloadHost, workloads } from './workloads.ts';

const port = 7000;
const members = ['a', 'b', 'c'];
const tuning: Tuning = {
  engine: { snapshotAfterBytes: 65_536, keptEntries: 50 },
  log: { segmentBytes: 262_144, batchBytesMax: 65_536, reserveBytes: 262_144 },
};

/** A process, and its store once that has opened. */
interface Process {
  readonly name: string;
  readonly number: number;
  incarnation: Incarnation | undefined;
  ended: boolean;
}

export class EmbeddedWorld extends SimulatedCluster implements WorkloadHost {
  override readonly names: readonly string[] = [...members, 'visitor'];
  protected override readonly settling = { eventsPerSettling: 50 };
  readonly invariants = new Invariants();
  /** How often each kind of work was done. */
  readonly counts: Record<string, number> = {};
  readonly random: SeededRandom;
  readonly #processes = new Map<string, Process>();
  readonly #lastFaultMs = new Map<string, number>();
  #underWay = 0;
  #active = true;

  constructor(seed: number) {
    super({ seed });
    this.random = this.world.randomFor('clients');
    this.start(2 ** 25, (name, ports) => this.#live(name, ports));
    const look = (): void => {
      this.#look();
      this.world.after(100, 'look at the clocks', look);
    };
    look();
  }

  get nowMs(): number {
    return this.world.nowMs;
  }

  protected violations(): readonly string[] {
    return this.invariants.violations;
  }

  protected hasEnded(name: string): boolean {
    return this.#processes.get(name)?.ended === true;
  }

  describe(): string {
    return JSON.stringify(this.counts);
  }

  /** Whether the process that started an operation is still running. */
  isAlive({ name, number }: Pick<Incarnation, 'name' | 'number'>): boolean {
    const node = this.node(name);
    const process = this.#processes.get(name);
    const isPresent = node.running && node.starts === number && process?.number === number;
    return isPresent && !process.ended;
  }

  /**
   * Whether the process could not have known that it lost a lock: it was just paused, or clocks
   * drifted more than leases allow.
   */
  isExcused(incarnation: Incarnation): boolean {
    this.#look();
    return (
      this.world.nowMs - (this.#lastFaultMs.get(incarnation.name) ?? Number.NEGATIVE_INFINITY) <
      20_000
    );
  }

  #look(): void {
    const apart = this.names.some((name) => this.node(name).clocks.rate !== 1);
    for (const name of this.names) {
      if (apart || this.node(name).process?.paused === true) {
        this.#lastFaultMs.set(name, this.world.nowMs);
      }
    }
  }

  /**
   * Call it after healing. Waits for calls in flight and queued work, and checks the invariants.
   */
  async finish(): Promise<void> {
    const all = (): Process[] => this.names.map((name) => this.#processes.get(name)!);
    const ready = (each: Process): boolean => this.isAlive(each) && each.incarnation !== undefined;
    await this.until(() => all().every(ready), 60_000);
    await this.pass(5_000);
    this.#active = false;
    await this.until(() => this.#underWay === 0, 60_000);
    let checked = false;
    const { store } = all()[0]!.incarnation!;
    void this.invariants.check(store).then(() => {
      checked = true;
    });
    await this.until(() => checked, 60_000);
    let closed = 0;
    for (const { incarnation } of all()) void incarnation!.store.close().then(() => closed++);
    await this.until(() => closed === this.names.length, 60_000);
  }

  async #live(name: string, ports: Ports): Promise<void> {
    const { starts: number } = this.node(name);
    const process: Process = { name, number, incarnation: undefined, ended: false };
    this.#processes.set(name, process);
    try {
      const store = await storeOf(name, ports);
      const incarnation = { name, number, clock: ports.clock, store };
      process.incarnation = incarnation;
      void store.closed.then(() => {
        process.ended = true;
      });
      for (const [kind, work] of Object.entries(workloads))
        void this.#repeat(incarnation, kind, work);
    } catch (error) {
      process.ended = true;
      if (!(error instanceof QuorateError))
        this.invariants.violations.push(`${name}: ${String(error)}`);
    }
  }

  /** Repeats one kind of work for as long as its process runs. */
  async #repeat(
    incarnation: Incarnation,
    kind: string,
    work: (typeof workloads)[string],
  ): Promise<void> {
    while (this.isAlive(incarnation)) {
      await new Promise<void>((resolve) => {
        incarnation.clock.after(500 * this.random.fraction(), resolve);
      });
      if (!this.#active) return;
      this.#underWay++;
      let mine = true;
      const settle = (): void => {
        if (mine) this.#underWay--;
        mine = false;
      };
      this.#whenGone(incarnation, settle);
      try {
        await work({ world: this, incarnation, isActive: () => this.#active });
        this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      } catch (error) {
        if (!(error instanceof QuorateError)) {
          const text = error instanceof Error ? error.stack : String(error);
          this.invariants.violations.push(`${kind} on ${incarnation.name}: ${text}`);
        }
      }
      settle();
    }
  }

  /** A crashed process never responds, so its work ends when the crash is detected. */
  #whenGone(incarnation: Incarnation, then: () => void): void {
    const look = (): void => {
      if (!this.isAlive(incarnation)) then();
      else this.world.after(500, 'look whether a process is gone', look);
    };
    look();
  }
}

async function storeOf(name: string, ports: Ports): Promise<Store> {
  const peers = members.map((each) => ({ name: each, address: `${each}:${port}` }));
  const shared = { name, sessionTtlMs: 4_000 };
  const secret = 'secret';
  if (members.includes(name)) {
    const options = { ...shared, dataDir: '', peers, clusterToken: 'world', secret };
    return openStoreOn(ports, options, tuning);
  }
  const client = connectOn(ports, { endpoints: peers.map(({ address }) => address), secret });
  return connectMembersOn(ports, { ...shared, client });
}
