/** One instance's connection to an in-memory cluster, which a test can cut. */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { SeededRandom } from '../../base/seeded-random.ts';
import type { Kv } from '../../kv/api.ts';
import { coversRecords, withRecords } from '../../kv/store/record-range.ts';
import { onlyReads } from '../../mvcc/check-request.ts';
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../mvcc/request.ts';
import type { Sha256 } from '../../ports/crypto.ts';
import type { Logger } from '../../ports/logger.ts';
import { isLongPoll } from '../../primitives/native/protocol.ts';
import type {
  AttemptLimits,
  Backend,
  BackendWatch,
  Lease,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from './backend.ts';
import { watchKv } from './kv-backend.ts';
import type { ManualClock } from './manual-clock.ts';
import { memoryBackup } from './memory-backup.ts';
import type { MemoryCluster } from './memory-cluster.ts';

export class MemoryBackend implements Backend {
  readonly clock: ManualClock;
  readonly random: SeededRandom;
  readonly logger: Logger;
  readonly pollMs = 86_400_000;
  readonly backup?: () => AsyncIterable<Uint8Array>;
  readonly #memory: MemoryCluster;
  readonly #watches = new Set<(error: QuorateError) => void>();
  #closed = false;
  #connected = true;

  constructor(memory: MemoryCluster, seed: number, createSha256?: () => Promise<Sha256>) {
    if (createSha256 !== undefined)
      this.backup = async function* () {
        yield* memoryBackup(memory, await createSha256());
      };
    this.#memory = memory;
    this.clock = memory.clock;
    this.logger = memory.logger;
    this.random = new SeededRandom(seed);
  }

  /**
   * How long `close()` waits. 0 when disconnected, because no timeout fires on a stopped virtual
   * clock.
   */
  get farewellMs(): number {
    return this.#connected ? 1_000 : 0;
  }

  get currentRevision(): number | undefined {
    return this.#connected ? this.#memory.machine.model.revision : undefined;
  }

  async native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    this.checkConnected();
    if (!isLongPoll(request)) return this.#memory.service.handle(request, {});
    const signal = new CancelController();
    const end = (): void => signal.fire(undefined);
    const unlisten = whenFired([limits.signal], end);
    this.#watches.add(end);
    try {
      return await this.#memory.service.handle(request, { signal });
    } finally {
      unlisten();
      this.#watches.delete(end);
    }
  }

  async transact(request: TxnRequest): Promise<TxnResponse> {
    this.checkConnected();
    if (!onlyReads(request)) return this.#memory.apply(request) as TxnResponse;
    this.#promoteLocks(request);
    return this.#memory.machine.model.read(request);
  }

  async range(request: RangeRequest): Promise<RangeResponse> {
    this.checkConnected();
    const { machine } = this.#memory;
    this.#promoteLocks(request);
    const keys = machine.model.range(request);
    return coversRecords(machine, request)
      ? withRecords(machine, request, keys, async () => {})
      : keys;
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
    return { resume: () => watch.resume(), close };
  }

  /** Simulates a network partition: while false, requests and watches fail with `unreachable`. */
  set connected(connected: boolean) {
    this.#connected = connected;
    if (!connected) for (const end of [...this.#watches]) end(cutOff());
  }

  async grantLease(ttlSeconds: number): Promise<Lease> {
    this.checkConnected();
    return this.#memory.grant(ttlSeconds);
  }

  async keepLease(id: bigint): Promise<number> {
    this.checkConnected();
    return this.#memory.renew(id);
  }

  async revokeLease(id: bigint): Promise<void> {
    this.checkConnected();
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
