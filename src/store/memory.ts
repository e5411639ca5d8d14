/** An in-memory store with a virtual clock, for tests. */

import { type NamesOf, readOptions, readValue, wrongValue } from '../base/known-options.ts';
import type { Sha256 } from '../ports/crypto.ts';
import type { Logger } from '../ports/logger.ts';
import { InstanceBackend } from './backends/memory/instance-backend.ts';
import { ManualClock, type RealTime } from './backends/memory/manual-clock.ts';
import { MemoryBucket, type Recover } from './backends/memory/memory-bucket.ts';
import { MemoryCluster } from './backends/memory/memory-cluster.ts';
import { type StoreOptions, storeOptionNames } from './backends/store-options.ts';
import { handlerContext } from './runtime/handler-context.ts';
import { readCloseOptions } from './runtime/shutdown.ts';
import { Store } from './store.ts';

/** Options of `memoryStore()`. */
export interface MemoryStoreOptions extends StoreOptions {
  /** The initial time of the virtual clock. Default: the current time. */
  readonly startAt?: Date;
  /** A pino-style logger, to see why handlers fail. Default: none. */
  readonly logger?: Logger;
  /** Behaves like a store with this `cluster.recover`, which backs up some pushes by itself. Default: like one without `cluster`. */
  readonly recover?: Recover;
}

/** What the instances of one in-memory cluster share. */
interface Shared {
  instances: number;
  /** The instances that have neither closed nor crashed. */
  readonly running: Set<MemoryStore>;
  readonly bucket: MemoryBucket;
  readonly createSha256: () => Promise<Sha256>;
}

const memoryOptionNames: NamesOf<MemoryStoreOptions> = {
  ...storeOptionNames,
  startAt: true,
  logger: 'logger',
  recover: ['auto', 'manual'],
};

/** An in-memory store with a virtual clock, for tests. */
export class MemoryStore extends Store {
  readonly #backend: InstanceBackend;
  readonly #memory: MemoryCluster;
  readonly #options: StoreOptions;
  readonly #shared: Shared;

  private constructor(memory: MemoryCluster, options: StoreOptions, shared: Shared) {
    const number = ++shared.instances;
    const backend = new InstanceBackend(shared.bucket, number, shared.createSha256);
    super(backend, { ...options, instance: `instance ${number}` });
    // Its clock stands still, so a drain would wait for a handler that only stops at its signal.
    this.core.drainMsDefault = 0;
    this.#backend = backend;
    this.#memory = memory;
    this.#options = options;
    this.#shared = shared;
    shared.running.add(this);
    void this.closed.then(() => shared.running.delete(this));
  }

  /** Use `memoryStore`. */
  static open(
    given: MemoryStoreOptions,
    {
      nextTurn,
      afterRealMs,
    }: { nextTurn(callback: () => void): void; afterRealMs: RealTime['after'] },
    createSha256: Shared['createSha256'],
  ): MemoryStore {
    given = readOptions(given, memoryOptionNames);
    const { startAt = new Date(), ...options } = given;
    if (typeof startAt.getTime !== 'function') throw wrongValue('startAt', startAt, 'a Date');
    const realTime = { after: afterRealMs, current: () => handlerContext.current.call?.step };
    const clock = new ManualClock(startAt.getTime(), nextTurn, realTime);
    const memory = new MemoryCluster(clock, given.logger);
    const bucket = new MemoryBucket(memory, given.recover);
    return new MemoryStore(memory, options, {
      instances: 0,
      running: new Set(),
      bucket,
      createSha256,
    });
  }

  /** Creates a store that shares this one's data and clock, to simulate another instance. */
  another(): MemoryStore {
    return new MemoryStore(this.#memory, this.#options, this.#shared);
  }

  /**
   * Advances the virtual clock and runs everything that becomes due, in order. The clock first waits up to
   * 250 ms of real time for each running step, which may be doing I/O.
   */
  advance(durationMs: number): Promise<void> {
    return this.#memory.clock.advance(durationMs);
  }

  /**
   * Simulates a network partition. This instance's requests get no response, and other instances
   * can acquire its locks once its session expires.
   */
  disconnect(): void {
    this.#backend.connected = false;
  }

  /**
   * Kills this instance like `kill -9`: no signal fires, and its calls never settle, so no `finally` block
   * runs. Other instances take over its locks and items once `advance()` passes the session TTL.
   */
  async crash(): Promise<void> {
    this.#shared.running.delete(this);
    this.#backend.kill();
  }

  /**
   * Applies this instance's next write, and disconnects before the reply arrives. After `reconnect()`, the
   * store gets the reply by retrying. If the call times out first, it rejects with `maybeApplied`.
   */
  loseNextReply(): void {
    this.#backend.losesNextReply = true;
  }

  /**
   * Simulates a recovery from the bucket, which loses every write since the last `flush()`. The instances
   * keep running, but lose their sessions.
   */
  async recover(): Promise<void> {
    const { running, bucket } = this.#shared;
    await this.advance(0);
    const connected = [...running].filter((store) => store.#backend.connected);
    for (const store of connected) store.disconnect();
    bucket.recover();
    for (const store of connected) store.reconnect();
    for (const store of running) store.core.sessions.live?.loseLease();
    await this.advance(0);
  }

  /** While the store is full, writes that need more space reject with `no-space`, on every instance. */
  setFull(isFull: boolean): void {
    const action = readValue('isFull', isFull, [true, false]) ? 'activate' : 'deactivate';
    this.#memory.apply({ type: 'alarm', action, memberId: 1n, alarm: 'no-space' });
  }

  /** Undoes `disconnect()`. */
  reconnect(): void {
    this.#backend.connected = true;
  }

  /**
   * Closes the store without advancing the clock, so handlers get no grace period. With `drainMs`, it
   * first waits for running work, or for `advance()` to pass that time. After `crash()`, it does nothing.
   */
  override async close(options: Parameters<Store['close']>[0] = {}): Promise<void> {
    const { drainMs = 0 } = readCloseOptions(options);
    if (this.#backend.isKilled) return;
    if (drainMs > 0) await this.core.tasks.drain(drainMs);
    void this.core.tasks.shortenDrain(0);
    const closing = super.close({ graceMs: 1 });
    await this.advance(1);
    return closing;
  }
}
