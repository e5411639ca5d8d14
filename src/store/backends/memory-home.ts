/**
 * A home in memory, for tests: the very model that members replicate, in one process, on a clock that
 * the test moves. Several stores may live in one, as the instances of a service share a cluster.
 */
import { QuorateError } from '../../base/errors.ts';
import { SeededRandom } from '../../base/seeded-random.ts';
import type { Kv } from '../../kv/api.ts';
import { WatchHub } from '../../kv/watch/watch-hub.ts';
import { onlyReads } from '../../mvcc/check-request.ts';
import type { KvCommand, KvOutcome } from '../../mvcc/command.ts';
import { Model } from '../../mvcc/model.ts';
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../mvcc/request.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import { type Logger, silentLogger } from '../../ports/logger.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { MemoryOrderedStore } from '../../storage/memory-ordered-store.ts';
import type { Home, HomeWatch, Lease, StoreMember, WatchedRange, WatchReceiver } from './home.ts';
import { watchKv } from './kv-home.ts';
import type { ManualClock } from './manual-clock.ts';

/** What the stores of one memory share. */
export class Memory {
  readonly clock: ManualClock;
  readonly model: Model;
  readonly hub: WatchHub;
  readonly #ends = new Map<bigint, { readonly ttlSeconds: number; cancel: Cancel }>();
  #lastLease = 0n;

  constructor(clock: ManualClock) {
    this.clock = clock;
    const store = new MemoryOrderedStore((callback) => void clock.after(0, callback));
    const model = new Model(new LayeredStore(store));
    this.model = model;
    this.hub = new WatchHub({
      source: {
        get revision() {
          return model.revision;
        },
        get compactRevision() {
          return model.compactRevision;
        },
        isWhole: true,
        history: (request) => model.history(request),
        check: () => {},
      },
      clock,
      random: new SeededRandom(1),
      progressIntervalMs: 600_000,
    });
  }

  apply(command: KvCommand): KvOutcome {
    const { outcome, events } = this.model.apply(command);
    if (events.length > 0) this.hub.applied(this.model.revision, events);
    return outcome;
  }

  grant(ttlSeconds: number): Lease {
    const id = ++this.#lastLease;
    this.apply({ type: 'lease-grant', id, ttlSeconds });
    this.#ends.set(id, { ttlSeconds, cancel: () => {} });
    this.renew(id);
    return { id, ttlSeconds };
  }

  renew(id: bigint): number {
    const lease = this.#ends.get(id);
    if (lease === undefined) return 0;
    lease.cancel();
    lease.cancel = this.clock.after(lease.ttlSeconds * 1000, () => this.revoke(id));
    return lease.ttlSeconds;
  }

  revoke(id: bigint): void {
    this.#ends.get(id)?.cancel();
    this.#ends.delete(id);
    for (;;) {
      const outcome = this.apply({ type: 'lease-revoke', id });
      if (outcome.type !== 'lease-revoke' || !outcome.remaining) return;
    }
  }
}

export class MemoryHome implements Home {
  readonly clock: ManualClock;
  readonly random: SeededRandom;
  readonly logger: Logger = silentLogger;
  readonly #memory: Memory;
  readonly #watches = new Set<(error: QuorateError) => void>();
  #closed = false;
  #connected = true;

  constructor(memory: Memory, seed: number) {
    this.#memory = memory;
    this.clock = memory.clock;
    this.random = new SeededRandom(seed);
  }

  async transact(request: TxnRequest): Promise<TxnResponse> {
    this.#check();
    if (onlyReads(request)) return this.#memory.model.read(request);
    return this.#memory.apply(request) as TxnResponse;
  }

  async range(request: RangeRequest): Promise<RangeResponse> {
    this.#check();
    return this.#memory.model.range(request);
  }

  watch(range: WatchedRange, receiver: WatchReceiver): HomeWatch {
    const { hub } = this.#memory;
    if (!this.#connected) {
      this.clock.endOfTurn(() => receiver.ended(cutOff()));
      return { resume: () => {}, close: () => {} };
    }
    const kv = {
      watch: (...[sink, options = {}]: Parameters<Kv['watch']>) => hub.open(sink, options),
    };
    const ended = (error: QuorateError): void => {
      this.#watches.delete(end);
      receiver.ended(error);
    };
    const watch = watchKv(kv, range, { told: receiver.told.bind(receiver), ended });
    const end = (error: QuorateError): void => {
      watch.close();
      ended(error);
    };
    this.#watches.add(end);
    const close = (): void => {
      this.#watches.delete(end);
      watch.close();
    };
    return { resume: () => watch.resume(), close };
  }

  /** Whether this one reaches the memory: where not, all that is asked fails as it does in a network. */
  set connected(connected: boolean) {
    this.#connected = connected;
    if (!connected) for (const end of [...this.#watches]) end(cutOff());
  }

  async grantLease(ttlSeconds: number): Promise<Lease> {
    this.#check();
    return this.#memory.grant(ttlSeconds);
  }

  async keepLease(id: bigint): Promise<number> {
    this.#check();
    return this.#memory.renew(id);
  }

  async revokeLease(id: bigint): Promise<void> {
    this.#check();
    this.#memory.revoke(id);
  }

  async members(): Promise<readonly StoreMember[]> {
    return [{ id: '1', name: 'memory', reachable: true, leader: true, voter: true }];
  }

  onEnd(): () => void {
    return () => {};
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #check(): void {
    if (this.#closed) throw new QuorateError('closing', 'the store has closed');
    if (!this.#connected) throw cutOff();
  }
}

function cutOff(): QuorateError {
  return new QuorateError('unreachable', 'this store was disconnected');
}
