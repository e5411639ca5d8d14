/** Finds out whether the cluster runs store commands natively, and notices when an upgrade is finalized. */
import { QuorateError } from '../../base/errors.ts';
import { rangeRequest, txnRequest } from '../../mvcc/make-request.ts';
import {
  decodeMessage,
  embeddedRequestBytesMax,
  encodeMessage,
  messageKinds,
  type Status,
} from '../../primitives/native/protocol.ts';
import type { AttemptLimits } from '../backends/backend.ts';
import { ownPrefix } from '../key-layout.ts';
import type { Limits } from './deadline.ts';
import { hasCode, isTransient } from './failures.ts';
import type { RetryingClient } from './retrying-client.ts';

/** How often a store on the optimistic path checks again while it is in use. */
export const recheckMs = 3_000;
const confirmedForMs = 250;
const nativeOperationsMax = 20_000;
/** etcd's default `--max-txn-ops`. The store adds at least two operations of its own. */
const etcdOperationsMax = 128;

export class ClusterMode {
  /** `etcd` also covers members of release 0.2. Undefined before the first response. */
  mode: Status['mode'] | 'etcd' | undefined;
  /** The latest cluster time seen. */
  nowMs = 0;
  requestBytesMax = embeddedRequestBytesMax;
  readonly #client: RetryingClient;
  #optimisticOperationsMax: number | undefined;
  #checkedMs = 0;
  #confirmedMs = 0;

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  get isNative(): boolean {
    return this.mode === 'native';
  }

  /** A cluster without native commands has to restart before it can be finalized, which takes a while. */
  get mayHaveChanged(): boolean {
    return (
      this.mode !== 'etcd' || this.#client.clock.monotonicMs() - this.#confirmedMs > confirmedForMs
    );
  }

  /** The most writes that can commit together. */
  get operationsMax(): number {
    return this.isNative
      ? nativeOperationsMax
      : (this.#optimisticOperationsMax ?? nativeOperationsMax);
  }

  /** The leader's status, or undefined if the cluster has no native commands. */
  status(limits: AttemptLimits): Promise<Status | undefined> {
    return this.#request(messageKinds.status, limits);
  }

  /** One attempt to learn the mode. */
  async check(limits: AttemptLimits): Promise<void> {
    const status = await this.status(limits);
    if (status?.mode !== 'native')
      this.#optimisticOperationsMax ??= await this.#probeOperationsMax(limits);
    this.#learn(status);
  }

  /** Checks again in the background if the last check is old. */
  refresh(): void {
    const { clock, closed, backend } = this.#client;
    if (this.isNative || clock.monotonicMs() - this.#checkedMs < recheckMs) return;
    this.#checkedMs = clock.monotonicMs();
    this.check({ signal: closed, timeoutMs: recheckMs }).catch((err: unknown) => {
      backend.logger.debug({ err }, 'could not check whether the store was finalized');
    });
  }

  /** Resolves when existing data is converted. @throws QuorateError `native-store-required` */
  async finalize(limits: Limits): Promise<void> {
    for (;;) {
      const status = await this.#client.retry(limits, (attempt) =>
        this.#request(messageKinds.finalize, attempt),
      );
      if (status?.mode !== 'native') {
        const text =
          'cannot finalize the store: every member must be a Quorate member of this release, and must have been online since its upgrade';
        throw new QuorateError('native-store-required', text);
      }
      this.#learn(status);
      if (!status.migrating) return;
      await this.#client.rest(50, limits.signal);
    }
  }

  #learn(status: Status | undefined): void {
    this.#checkedMs = this.#client.clock.monotonicMs();
    this.#confirmedMs = this.#checkedMs;
    // A slow response from before the finalize step must not undo it.
    if (this.isNative) return;
    if (status?.mode === 'finalizable' && this.mode !== 'finalizable') {
      this.#client.backend.logger.warn(
        {},
        'the store runs in its slower compatibility mode: once every process that uses it is upgraded, run `quorate finalize` or call store.finalize()',
      );
    }
    this.mode = status?.mode ?? 'etcd';
    if (status?.mode !== 'native') return;
    this.nowMs = status.nowMs;
    this.requestBytesMax = status.requestBytesMax;
  }

  async #request(kind: number, limits: AttemptLimits): Promise<Status | undefined> {
    try {
      return decodeMessage<Status>(
        await this.#client.backend.native(encodeMessage(kind, '{}'), limits),
      ).header;
    } catch (error) {
      if (hasCode(error, 'native-store-required')) return undefined;
      throw error;
    }
  }

  /** etcd does not report its limit, but checks it before permissions. A raised one is left to etcd. */
  async #probeOperationsMax(limits: AttemptLimits): Promise<number> {
    const read = rangeRequest(`${ownPrefix}receipt/`);
    try {
      await this.#client.backend.transact(
        txnRequest([], [], Array(etcdOperationsMax + 1).fill(read)),
        limits,
      );
    } catch (error) {
      if (hasCode(error, 'too-many-operations')) return etcdOperationsMax - 2;
      if (isTransient(error)) throw error;
      this.#client.backend.logger.debug({ err: error }, 'could not probe the transaction limit');
    }
    return nativeOperationsMax;
  }
}
