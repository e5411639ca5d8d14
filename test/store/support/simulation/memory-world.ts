/**
 * Instances of a service on one in-memory cluster behind a faulty network, which are occasionally
 * partitioned or crash. This is a fast way to test the store's own fault handling.
 */
import { QuorateError } from '../../../../src/base/errors.ts';
import { SeededRandom } from '../../../../src/base/seeded-random.ts';
import { ManualClock } from '../../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../../src/store/backends/memory/memory-cluster.ts';
import { Store } from '../../../../src/store/store.ts';
import { faultyBackend } from './faulty-backend.ts';
import { Invariants } from './invariants.ts';
import { type Incarnation, type WorkloadHost, workloads } from './workloads.ts';

interface Instance extends Incarnation {
  readonly backend: MemoryBackend;
  ended: boolean;
}

export class MemoryWorld implements WorkloadHost {
  readonly invariants = new Invariants();
  readonly random: SeededRandom;
  readonly counts: Record<string, number> = {};
  readonly #clock = new ManualClock(Date.UTC(2026, 0, 1));
  readonly #memory = new MemoryCluster(this.#clock);
  readonly #instances = new Map<string, Instance>();
  #number = 0;
  #isBad = true;
  #active = true;
  #underWay = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    for (const name of ['a', 'b', 'c']) this.#start(name);
  }

  get nowMs(): number {
    return this.#clock.monotonicMs();
  }

  isAlive(incarnation: Incarnation): boolean {
    return (
      this.#instances.get(incarnation.name) === incarnation && !(incarnation as Instance).ended
    );
  }

  isExcused(): boolean {
    return false;
  }

  async run(durationMs: number): Promise<void> {
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs;) {
      await this.#pass(3_000 * this.random.fraction());
      const instances = [...this.#instances.values()];
      const chosen = instances[this.random.below(instances.length)]!;
      if (this.random.below(2) === 0) {
        // Simulates a crash, without notifying the other instances.
        chosen.ended = true;
        chosen.backend.connected = false;
        void chosen.store.close({ graceMs: 0 });
        this.#start(chosen.name);
      } else {
        chosen.backend.connected = false;
        this.#clock.after(12_000 * this.random.fraction(), () => {
          chosen.backend.connected = true;
        });
      }
    }
    this.#isBad = false;
    await this.#pass(15_000);
    this.#active = false;
    for (let i = 0; this.#underWay > 0; i++) {
      if (i === 60) throw new Error(`${this.#underWay} calls were never answered`);
      await this.#pass(1_000);
    }
    const [{ store }] = [...this.#instances.values()] as [Instance];
    let checked = false;
    void this.invariants.check(store).then(() => {
      checked = true;
    });
    while (!checked) await this.#pass(100);
    if (this.invariants.violations.length > 0)
      throw new Error(this.invariants.violations.slice(0, 5).join('\n'));
  }

  async #pass(durationMs: number): Promise<void> {
    await this.#clock.advance(durationMs);
    if (this.invariants.violations.length > 0)
      throw new Error(this.invariants.violations.slice(0, 5).join('\n'));
  }

  #start(name: string): void {
    const number = ++this.#number;
    const backend = new MemoryBackend(this.#memory, number);
    const faulty = faultyBackend(backend, this.random, () => this.#isBad);
    const store = new Store(faulty, { instance: name, sessionTtlMs: 4_000 });
    const instance = { name, number, backend, store, clock: this.#clock, ended: false };
    this.#instances.set(name, instance);
    for (const kind of Object.keys(workloads)) void this.#repeat(instance, kind);
  }

  async #repeat(incarnation: Instance, kind: string): Promise<void> {
    while (this.isAlive(incarnation)) {
      await new Promise<void>((resolve) => {
        this.#clock.after(1_500 * this.random.fraction(), resolve);
      });
      if (!this.#active) return;
      this.#underWay++;
      try {
        await workloads[kind]!({ world: this, incarnation, isActive: () => this.#active });
        this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      } catch (error) {
        if (!(error instanceof QuorateError)) {
          const text = error instanceof Error ? error.stack : String(error);
          this.invariants.violations.push(`${kind} on ${incarnation.name}: ${text}`);
        }
      }
      this.#underWay--;
    }
  }
}
