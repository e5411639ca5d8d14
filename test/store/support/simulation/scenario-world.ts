/** Three instances on virtual time, whose calls fail, arrive late or lose their response, and which crash. */
import { expect } from 'vitest';
import { SeededRandom } from '../../../../src/base/seeded-random.ts';
import type { Store } from '../../../../src/store.ts';
import { all, VirtualCluster } from '../virtual-cluster.ts';
import { faultyBackend } from './faulty-backend.ts';

/** A scenario checks safety while the faults last, and liveness after them. */
export type Scenario = (world: World) => Promise<void>;

/** Options for a call that is retried until its outcome is known. */
export const patient = { timeoutMs: 600_000 };

export class World {
  readonly cluster = new VirtualCluster('native');
  readonly random: SeededRandom;
  /** A store with a reliable connection. */
  readonly operator = this.cluster.open();
  /** A store that has a faulty connection, but never crashes. */
  readonly caller: Store;
  readonly instances: Store[] = [];
  isFaulty = true;
  readonly #violations: string[] = [];
  readonly #loops: Promise<void>[] = [];
  #start = (_: Store): void => {};
  #unique = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.caller = this.#open();
  }

  now(): number {
    return this.cluster.clock.wallMs();
  }

  /** A key under the prefix that sorts after all earlier ones. */
  key(prefix: string): string {
    return `${prefix}/${`${this.#unique++}`.padStart(6, '0')}`;
  }

  async values(prefix: string): Promise<string[]> {
    return (await all(this.operator.entries({ prefix: `${prefix}/` }))).map(({ value }) => value);
  }

  /** Sleeps for a random time below the limit. */
  linger(limitMs: number): Promise<void> {
    return this.cluster.sleep(1 + this.random.below(limitMs));
  }

  /** An assertion for handlers, where an exception would only fail the attempt. */
  require(holds: boolean, violation: string): void {
    if (!holds) this.#violations.push(violation);
  }

  /** Runs `start` on each instance, and on each that replaces one. */
  deploy(start: (store: Store) => void): void {
    this.#start = start;
    for (const at of [0, 1, 2]) this.restart(at);
  }

  restart(at: number): void {
    this.instances[at] = this.#open();
    this.#start(this.instances[at]);
  }

  crash(store: Store): void {
    const at = this.instances.indexOf(store);
    if (at < 0) return;
    this.cluster.crash(store);
    this.restart(at);
  }

  /** Makes one call after another while the faults last. */
  repeat(pauseMs: number, call: (round: number) => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      for (let round = 0; this.isFaulty; round++) {
        await call(round);
        await this.linger(pauseMs);
      }
    };
    this.#loops.push(loop().catch((error: Error) => this.require(false, `${error.stack}`)));
  }

  /** Runs for 40 seconds with faults, and waits for the calls in flight. */
  async suffer({ crashes = true } = {}): Promise<void> {
    for (let round = 0; round < 20; round++) {
      await this.cluster.clock.advance(2_000);
      const victim = this.instances[this.random.below(10)];
      if (crashes && victim !== undefined) this.crash(victim);
    }
    this.isFaulty = false;
    await this.cluster.within(15_000, Promise.all(this.#loops));
  }

  /** Expects the queues to become empty. */
  async settle(...names: string[]): Promise<void> {
    const sizes = () => Promise.all(names.map((name) => this.operator.queue(name).size()));
    for (let left = 120; left > 0 && (await sizes()).some(Boolean); left--)
      await this.cluster.clock.advance(1_000);
    this.checkSafety();
    expect(await sizes(), `the sizes of ${names}`).toEqual(names.map(() => 0));
  }

  checkSafety(): void {
    expect(this.#violations).toEqual([]);
    expect(this.cluster.lines.filter(({ text }) => text.includes('unexpectedly'))).toEqual([]);
  }

  #open(): Store {
    return this.cluster.open((backend) => faultyBackend(backend, this.random, () => this.isFaulty));
  }
}

export const sorted = (values: readonly unknown[]): number[] =>
  values.map(Number).sort((a, b) => a - b);
