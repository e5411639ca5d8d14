/** An in-memory cluster on a manual clock, native or limited to etcd's API, with faults on demand. */
import { type Logger, silentLogger } from '../../../src/ports/logger.ts';
import { nativeRequired } from '../../../src/primitives/view.ts';
import type { Backend } from '../../../src/store/backends/backend.ts';
import { ManualClock } from '../../../src/store/backends/memory/manual-clock.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import { MemoryCluster } from '../../../src/store/backends/memory/memory-cluster.ts';
import type { StoreOptions } from '../../../src/store/backends/store-options.ts';
import { Store } from '../../../src/store/store.ts';

export const modes = ['native', 'optimistic'] as const;

export class VirtualCluster {
  readonly clock = new ManualClock(Date.UTC(2027, 0, 1));
  readonly lines: { readonly text: string; readonly fields: object }[] = [];
  readonly memory: MemoryCluster;
  mode: (typeof modes)[number];
  readonly #backends = new Map<Store, MemoryBackend>();

  constructor(mode: (typeof modes)[number]) {
    const log = (fields: object, text: string): void => void this.lines.push({ text, fields });
    const logger: Logger = { ...silentLogger, warn: log, error: log, child: () => logger };
    this.mode = mode;
    this.memory = new MemoryCluster(this.clock, logger);
  }

  open(
    wrap: (backend: MemoryBackend) => Backend = (backend) => backend,
    options: StoreOptions = {},
  ): Store {
    const number = this.#backends.size + 1;
    const backend = new MemoryBackend(this.memory, number);
    const native = backend.native.bind(backend);
    backend.native = (request, limits) =>
      this.mode === 'native'
        ? native(request, limits)
        : Promise.reject(nativeRequired('native commands'));
    const store = new Store(wrap(backend), {
      instance: `i${number}`,
      sessionTtlMs: 4_000,
      ...options,
    });
    // As in `memoryStore()`: the clock stands still while a test awaits `close()`.
    store.core.drainMsDefault = 0;
    this.#backends.set(store, backend);
    return store;
  }

  setConnected(store: Store, connected: boolean): void {
    this.#backends.get(store)!.connected = connected;
  }

  crash(store: Store): void {
    this.setConnected(store, false);
    void store.close({ graceMs: 0 });
  }

  setFull(isFull: boolean): void {
    this.memory.apply({
      type: 'alarm',
      action: isFull ? 'activate' : 'deactivate',
      memberId: 1n,
      alarm: 'no-space',
    });
  }

  revokeLeases(): void {
    for (const { id } of [...this.memory.machine.model.leases()]) this.memory.revoke(id);
  }

  /** Takes a backup. The returned function restores it, as a recovery does once every store has crashed. */
  backUp(): () => Promise<void> {
    const { machine } = this.memory;
    const chunks = Array.from({ [Symbol.iterator]: () => machine.snapshot() }, (chunk) =>
      chunk.slice(),
    );
    return async () => {
      this.revokeLeases();
      const restore = machine.restore();
      for (const chunk of chunks) restore.chunk(chunk);
      restore.finish();
      this.revokeLeases();
      await this.clock.advance(1);
    };
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.clock.after(delayMs, resolve));
  }

  /** Advances the clock, and then returns the promise. */
  async within<T>(durationMs: number, promise: Promise<T>): Promise<T> {
    promise.catch(() => {});
    await this.clock.advance(durationMs);
    return Promise.race([
      promise,
      Promise.reject(new Error(`still pending after ${durationMs} ms`)),
    ]);
  }
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}
