/** An in-memory store with a virtual clock, for tests. */

import { type NamesOf, readOptions, wrongValue } from '../base/known-options.ts';
import type { Sha256 } from '../ports/crypto.ts';
import type { Logger } from '../ports/logger.ts';
import { ManualClock, type RealTime } from './backends/manual-clock.ts';
import { MemoryBackend } from './backends/memory-backend.ts';
import { MemoryCluster } from './backends/memory-cluster.ts';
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
}

/** What the instances of one in-memory cluster share. */
interface Shared {
  instances: number;
  readonly createSha256: () => Promise<Sha256>;
}

const memoryOptionNames: NamesOf<MemoryStoreOptions> = {
  ...storeOptionNames,
  startAt: true,
  logger: 'logger',
};

/** An in-memory store with a virtual clock, for tests. */
export class MemoryStore extends Store {
  readonly #backend: MemoryBackend;
  readonly #memory: MemoryCluster;
  readonly #options: StoreOptions;
  readonly #shared: Shared;

  private constructor(memory: MemoryCluster, options: StoreOptions, shared: Shared) {
    const number = ++shared.instances;
    const backend = new MemoryBackend(memory, number, shared.createSha256);
    super(backend, { ...options, instance: `instance ${number}` });
    this.#backend = backend;
    this.#memory = memory;
    this.#options = options;
    this.#shared = shared;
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
    return new MemoryStore(
      new MemoryCluster(new ManualClock(startAt.getTime(), nextTurn, realTime), given.logger),
      options,
      {
        instances: 0,
        createSha256,
      },
    );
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
   * Kills this instance as a crash would: it releases and records nothing. Other instances take over its
   * locks and items once `advance()` passes the session TTL. Its pending calls reject with `closing`.
   */
  crash(): Promise<void> {
    this.disconnect();
    return super.close({ graceMs: 0 });
  }

  /** Undoes `disconnect()`. */
  reconnect(): void {
    this.#backend.connected = true;
  }

  /**
   * Closes the store without advancing the clock, so handlers get no grace period. With `drainMs`, it
   * first waits for running work, or for `advance()` to pass that time.
   */
  override async close(options: Parameters<Store['close']>[0] = {}): Promise<void> {
    const { drainMs = 0 } = readCloseOptions(options);
    if (drainMs > 0) await this.core.tasks.drain(drainMs);
    void this.core.tasks.shortenDrain(0);
    const closing = super.close({ graceMs: 1 });
    await this.advance(1);
    return closing;
  }
}
