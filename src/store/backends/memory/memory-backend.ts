/** One instance's connection to an in-memory cluster, which a test can cut. */
import { CancelController, whenFired } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import { SeededRandom } from '../../../base/seeded-random.ts';
import type { Kv } from '../../../kv/api.ts';
import { coversRecords, withRecords } from '../../../kv/store/record-range.ts';
import { onlyReads } from '../../../mvcc/check-request.ts';
import type { RangeRequest, TxnRequest, TxnResponse } from '../../../mvcc/request.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Sha256 } from '../../../ports/crypto.ts';
import { isForChannels, isLongPoll } from '../../../primitives/native/protocol.ts';
import { nativeRequired } from '../../../primitives/view.ts';
import {
  type AttemptLimits,
  type Backend,
  type BackendCall,
  type BackendWatch,
  dispatch,
  type StoreMember,
  type WatchedRange,
  type WatchReceiver,
} from '../backend.ts';
import { farewellMsDefault, type LocalMember, withDefaults } from '../defaults.ts';
import { watchKv } from '../kv-backend.ts';
import { memoryBackup } from './memory-backup.ts';
import type { MemoryCluster } from './memory-cluster.ts';

export class MemoryBackend
  extends withDefaults<LocalMember | 'user' | 'clusterStatus' | 'alarm' | 'fault' | 'obstacle'>()
  implements Backend
{
  readonly pollMs = 86_400_000;
  readonly hasManualClock: boolean = true;
  readonly idleProbesMax: number = 100;
  readonly #createSha256: (() => Promise<Sha256>) | undefined;
  readonly #memory: MemoryCluster;
  readonly #watches = new Set<(error: QuorateError) => void>();
  /** These calls never wait, so the limits may be omitted. */
  call: BackendCall & BackendCall<void> = dispatch<unknown>({
    transact: async (request) => {
      const memory = this.#reach();
      if (!onlyReads(request)) return memory.apply(request) as TxnResponse;
      this.#promoteLocks(request);
      return memory.machine.model.read(request);
    },
    range: async (request) => {
      const { machine, service } = this.#reach();
      if (service.expiredReads.mayWait) await service.expiredReads.beforeRange(request, {});
      this.#promoteLocks(request);
      const keys = service.expiredReads.afterRange(request, machine.model.range(request));
      return coversRecords(machine, request)
        ? withRecords(machine, request, keys, async () => {})
        : keys;
    },
    grantLease: async (ttlSeconds) => this.#reach().grant(ttlSeconds),
    keepLease: async (id) => this.#reach().renew(id),
    revokeLease: async (id) => void this.#reach().revoke(id),
  });
  #closed = false;
  #connected = true;

  constructor(
    memory: MemoryCluster,
    seed: number,
    createSha256?: () => Promise<Sha256>,
    clock: Clock = memory.clock,
  ) {
    super({ clock, logger: memory.logger, random: new SeededRandom(seed) });
    this.#createSha256 = createSha256;
    this.#memory = memory;
  }

  /**
   * How long `close()` waits. 0 when disconnected, because no timeout fires on a stopped virtual
   * clock.
   */
  get farewellMs(): number {
    return this.#connected ? farewellMsDefault : 0;
  }

  get skipsMs(): number {
    return this.#memory.clock.leftMs;
  }

  get currentRevision(): number | undefined {
    return this.#connected ? this.#memory.machine.model.revision : undefined;
  }

  expectIo(work: object | undefined, timeoutMs: number): Cancel | undefined {
    return this.#memory.clock.expectIo(work, timeoutMs);
  }

  async native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    this.checkConnected();
    const service = isForChannels(request) ? this.#memory.channels : this.#memory.service;
    if (!isLongPoll(request)) return service.handle(request, {});
    const signal = new CancelController();
    const end = (): void => signal.fire(undefined);
    const unlisten = whenFired([limits.signal], end);
    this.#watches.add(end);
    try {
      return await service.handle(request, { signal });
    } finally {
      unlisten();
      this.#watches.delete(end);
    }
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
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
    const end = (error: QuorateError): void => {
      watch.close();
      ended(error);
    };
    this.#watches.add(end);
    const watch = watchKv(kv, range, { received: receiver.received.bind(receiver), ended });
    const close = (): void => {
      this.#watches.delete(end);
      watch.close();
    };
    return { resume: () => watch.resume(), progress: watch.progress, close };
  }

  get connected(): boolean {
    return this.#connected;
  }

  /** Simulates a network partition: while false, requests and watches fail with `unreachable`. */
  set connected(connected: boolean) {
    this.#connected = connected;
    if (!connected) for (const end of [...this.#watches]) end(cutOff());
  }

  async members(): Promise<readonly StoreMember[]> {
    return [{ id: '1', name: 'memory', reachable: true, leader: true, voter: true }];
  }

  async *backup(): AsyncIterable<Uint8Array> {
    if (this.#createSha256 === undefined) throw nativeRequired('backups');
    yield* memoryBackup(this.#memory, await this.#createSha256());
  }

  /** There is no bucket. */
  async flush(): Promise<boolean> {
    return false;
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  #reach(): MemoryCluster {
    this.checkConnected();
    return this.#memory;
  }

  #promoteLocks(request: RangeRequest | TxnRequest): void {
    const promotion = this.#memory.machine.promotionFor(request);
    if (promotion !== undefined) this.#memory.apply(promotion);
  }

  checkConnected(): void {
    if (this.#closed) throw new QuorateError('closing', 'the store has closed');
    if (!this.#connected) throw cutOff();
  }
}

function cutOff(): QuorateError {
  return new QuorateError('unreachable', 'this store was disconnected');
}
