/**
 * A simulated world: nodes, a network between them, and virtual time that jumps from event to
 * event. Programs run on its ports as they do on real ones, under any faults that a test injects.
 * The same seed reproduces a run exactly.
 *
 * @example
 * ```ts
 * import { World } from 'quorate/sim';
 *
 * const world = new World({ seed: 7 });
 * let rang = false;
 * world.node('a').run(({ clock }) => {
 *   clock.after(500, () => {
 *     rang = true;
 *   });
 * });
 * world.network.partition(['a'], ['b', 'c']);
 * world.runUntil(() => rang, { limitMs: 10_000 });
 * ```
 */

import { kindsOf, type NamesOf, readOptions, readValue } from '../base/known-options.ts';
import type { SeededRandom } from '../base/seeded-random.ts';
import { healthyDisk } from './disk-faults.ts';
import { type LinkFaults, linkFaultNames, SimNetwork } from './network.ts';
import { type EventListener, Scheduler } from './scheduler.ts';
import { type NodeOptions, SimNode } from './sim-node.ts';
import { trapNondeterminism } from './trap.ts';

/** Options of {@link World}. */
export interface WorldOptions {
  /** An integer in 0 … 2^53 − 1. */
  readonly seed: number;
  /** The initial network faults. Default: none. */
  readonly network?: Partial<LinkFaults>;
  /** A multiplier for all network latencies. Default 1. */
  readonly networkSlowness?: number;
  /** Options for all nodes, which `node()` can override. Default: none. */
  readonly nodes?: NodeOptions;
  /** Receives a trace line for every event. The same seed gives the same trace. Default: none. */
  readonly onEvent?: EventListener;
  /**
   * Whether real time, randomness and I/O throw while the world runs; see `trapNondeterminism`.
   * Default false.
   */
  readonly trap?: boolean;
}

/** Limits of a simulation run. */
export interface Limits {
  /** The run fails after this many virtual milliseconds. */
  readonly limitMs: number;
}

const nodeOptionNames: NamesOf<NodeOptions> = {
  profile: ['posix', 'windows'],
  faults: (name, faults) => readValue(name, faults, kindsOf(healthyDisk)),
  capacityBytes: 'number',
  turnMsMax: 'number',
  diskSlowness: 'number',
  logger: 'logger',
  onProcess: 'function',
};
const worldOptionNames = {
  seed: 'number',
  network: linkFaultNames,
  networkSlowness: 'number',
  nodes: nodeOptionNames,
  onEvent: 'function',
  trap: 'boolean',
};

/** When events are batched, the most virtual time that passes before promise callbacks are run. */
const drainIntervalMs = 0.2;

/** Schedules a callback on the real event loop, after pending promise callbacks have run. */
type EndOfRealTurn = (callback: () => void) => unknown;
const endOfRealTurn: EndOfRealTurn = globalThis.setImmediate ?? turnByMessage();

/** In Node, schedules a callback after pending promise callbacks, within the same turn. */
const afterPromises: EndOfRealTurn = globalThis.process?.nextTick ?? endOfRealTurn;

/**
 * How often promise callbacks are run before yielding to the real event loop for timers and
 * signals.
 */
const drainsPerTurn = 64;
let drainCount = 0;

/** Drains pending promise callbacks. */
function drainPromises(): Promise<void> {
  const wait = ++drainCount % drainsPerTurn === 0 ? endOfRealTurn : afterPromises;
  return new Promise((resolve) => wait(resolve));
}

/** Browsers have no `setImmediate`, and delay timers by milliseconds. */
function turnByMessage(): EndOfRealTurn {
  const { port1, port2 } = new MessageChannel();
  const waiting: (() => void)[] = [];
  port1.addEventListener('message', () => waiting.shift()?.());
  port1.start();
  return (callback) => {
    waiting.push(callback);
    port2.postMessage(null);
  };
}

/** A simulated world: nodes, the network between them, and virtual time. */
export class World {
  readonly seed: number;
  readonly network: SimNetwork;
  /** A generator for the test's own choices, such as workload and fault timing. */
  readonly random: SeededRandom;
  readonly #scheduler: Scheduler;
  readonly #nodes = new Map<string, SimNode>();
  readonly #nodeOptions: NodeOptions;
  readonly #trap: boolean;
  #drainRequested = false;

  constructor(options: WorldOptions) {
    options = readOptions(options, worldOptionNames);
    this.seed = options.seed;
    this.#scheduler = new Scheduler(options.seed, options.onEvent);
    this.network = new SimNetwork(this.#scheduler, options.network, options.networkSlowness);
    this.random = this.#scheduler.randomFor('test');
    this.#nodeOptions = options.nodes ?? {};
    this.#trap = options.trap ?? false;
  }

  /** Virtual milliseconds since the beginning. */
  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  /** How many events have happened. */
  get steps(): number {
    return this.#scheduler.steps;
  }

  /** A hash of the run's events. Different runs almost certainly have different digests. */
  get digest(): string {
    return this.#scheduler.digest;
  }

  /** All nodes, in creation order. */
  get nodes(): readonly SimNode[] {
    return [...this.#nodes.values()];
  }

  /** Returns the node with this name. The first call creates it and starts its first process. */
  node(name: string, options: NodeOptions = {}): SimNode {
    options = readOptions(options, nodeOptionNames);
    return this.#nodes.getOrInsertComputed(
      name,
      () => new SimNode(name, this.#scheduler, this.network, { ...this.#nodeOptions, ...options }),
    );
  }

  /** Returns a generator for `purpose`, whose sequence is independent of all other generators. */
  randomFor(purpose: string): SeededRandom {
    return this.#scheduler.randomFor(`test: ${purpose}`);
  }

  /** Schedules an action, such as a fault or a client request, independently of any node. */
  after(delayMs: number, label: string, action: () => void): void {
    this.#scheduler.plan(delayMs, null, label, action);
  }

  /** Runs the next event. Returns false if there is none. */
  step(): boolean {
    return this.#trapped(() => this.#scheduler.step());
  }

  /** Advances virtual time by `durationMs`, running all events that become due. */
  runFor(durationMs: number): void {
    const endMs = this.nowMs + durationMs;
    this.#trapped(() => {
      while (this.#scheduler.nextTimeMs() <= endMs) this.#scheduler.step();
    });
    this.#scheduler.nowMs = endMs;
  }

  /**
   * Runs events until a condition holds, checking it first and after each event. Throws a
   * `SimulationError` at the limit or if no events remain. It does not run promise callbacks; see
   * {@link settleUntil}.
   */
  runUntil(condition: () => boolean, limits: Limits): void {
    const endMs = this.nowMs + readOptions(limits, { limitMs: 'number' }).limitMs;
    this.#trapped(() => {
      while (!condition()) this.#advance(condition, endMs);
    });
  }

  /**
   * Like {@link runUntil}, but drains promise callbacks after each event. `eventsPerSettling`
   * batches events that are close in time, which is much faster and still deterministic.
   */
  async settleUntil(
    condition: () => boolean,
    limits: Limits & { readonly eventsPerSettling?: number },
  ): Promise<void> {
    const { limitMs, eventsPerSettling = 1 } = readOptions(limits, {
      limitMs: 'number',
      eventsPerSettling: 'number',
    });
    const endMs = this.nowMs + limitMs;
    const release = this.#trap ? trapNondeterminism() : () => {};
    try {
      await drainPromises();
      while (!condition()) {
        const batchEndMs = this.nowMs + drainIntervalMs;
        for (let event = 0; event < eventsPerSettling; event++) {
          const isDue = this.#drainRequested || this.#scheduler.nextTimeMs() > batchEndMs;
          if (event > 0 && isDue) break;
          this.#advance(condition, endMs);
        }
        this.#drainRequested = false;
        await drainPromises();
      }
    } finally {
      release();
    }
  }

  /**
   * Advances virtual time to `timeMs`, draining promise callbacks between events. The outcome does
   * not depend on how an interval is split across calls.
   */
  async settleTo(timeMs: number): Promise<void> {
    const release = this.#trap ? trapNondeterminism() : () => {};
    try {
      while (this.#scheduler.nextTimeMs() <= timeMs) {
        await drainPromises();
        this.#scheduler.step();
      }
      await drainPromises();
    } finally {
      release();
    }
    this.#scheduler.nowMs = Math.max(this.#scheduler.nowMs, timeMs);
  }

  /** Tells {@link settleUntil} to drain callbacks soon, because an awaited promise has settled. */
  settleSoon(): void {
    this.#drainRequested = true;
  }

  #advance(condition: () => boolean, endMs: number): void {
    const dueMs = this.#scheduler.nextTimeMs();
    if (dueMs === Number.POSITIVE_INFINITY) {
      throw this.#scheduler.failure(
        `the simulation ran out of events while waiting for: ${condition}`,
      );
    }
    if (dueMs > endMs) throw this.#scheduler.timeout(`not in time: ${condition}`);
    this.#scheduler.step();
  }

  #trapped<T>(run: () => T): T {
    if (!this.#trap) return run();
    const release = trapNondeterminism();
    try {
      return run();
    } finally {
      release();
    }
  }
}
