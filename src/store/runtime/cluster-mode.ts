/**
 * Finds out whether the cluster runs store commands natively (in its state machine, not as etcd
 * transactions), and notices when it starts to. After an upgrade, `finalize()` makes that switch
 * permanently.
 */

import { type Behaviour, hasBehaviour, releaseOf } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  hasRelease,
  latestRelease,
  minimumLevel,
  noFeatures,
  releaseNumber,
} from '../../base/features.ts';
import { lowLevelError } from '../../base/minimum-level.ts';
import { warnOnce } from '../../base/warnings.ts';
import { rangeRequest, txnRequest } from '../../mvcc/make-request.ts';
import {
  decodeMessage,
  embeddedRequestBytesMax,
  encodeMessage,
  messageKinds,
  type Status,
} from '../../primitives/native/protocol.ts';
import { receiptRetentionMs } from '../../primitives/native/receipts.ts';
import { nativeRequired } from '../../primitives/view.ts';
import type { AttemptLimits } from '../backends/backend.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { hasCode, isTransient, mayBeApplied, withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { ownPrefix } from '../backends/key-layout.ts';

/** How often a store that uses etcd transactions checks for native commands while it is in use. */
export const recheckMs = 3_000;
const confirmedForMs = 250;
/**
 * How old the known cluster time may be for a new batch. Retries are deduplicated only for a period
 * that starts at that time, so most of the period must remain.
 */
const timeFreshForMs = receiptRetentionMs / 10;
const nativeOperationsMax = 20_000;
/** etcd's default `--max-txn-ops`. The store adds at least two operations of its own. */
const etcdOperationsMax = 128;

/** What to do about an option that needs stored formats that wait for a rollback window. */
export const levelRemedy = `upgrade every member to Quorate ${releaseNumber(latestRelease)}, and then wait for the rollback window to end, run \`quorate finalize --release\`, or set \`rollbackWindowMs: 0\``;

/** What a call needs: a behaviour, or only native commands. */
type Need = Behaviour | 'native';

export class ClusterMode {
  /** Undefined before the first response. */
  mode: Status['mode'] | 'etcd' | undefined;
  /** The latest cluster time that the leader reported. */
  nowMs = 0;
  requestBytesMax = embeddedRequestBytesMax;
  /** As of the latest check. See `Status`. */
  recoversAutomatically: boolean | undefined;
  readonly #client: RetryingClient;
  #features: ReadonlySet<string> = noFeatures;
  #optimisticOperationsMax: number | undefined;
  #timeSeenAt = { monotonicMs: 0, wallMs: 0 };
  #checkedMs = 0;
  #confirmedMs = 0;

  constructor(client: RetryingClient) {
    this.#client = client;
  }

  get isNative(): boolean {
    return this.mode === 'native';
  }

  /**
   * Whether the known cluster time is too old. It checks the wall clock too, because the monotonic
   * one may stop while the machine is suspended.
   */
  get isTimeStale(): boolean {
    const { clock } = this.#client;
    const { monotonicMs, wallMs } = this.#timeSeenAt;
    return Math.max(clock.monotonicMs() - monotonicMs, clock.wallMs() - wallMs) > timeFreshForMs;
  }

  sawTime(nowMs: number): void {
    const { clock } = this.#client;
    this.nowMs = nowMs;
    this.#timeSeenAt = { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  /**
   * Whether the cluster ran native commands with this behaviour at the latest check. While it lacks the
   * behaviour, asking checks again in the background, so that a caller notices an upgrade.
   */
  has(behaviour: Behaviour): boolean {
    if (!this.isNative) return false;
    if (hasBehaviour(this.#features, behaviour)) return true;
    this.refreshFeatures();
    return false;
  }

  /**
   * Like {@link ClusterMode.has}, for an option that is harmless to ignore. It warns once if it is ignored.
   * @param subject names the option in the warning
   */
  mayUse(need: Need, subject: string): boolean {
    if (need === 'native' ? this.isNative : this.has(need)) return true;
    const why = this.isNative ? levelRemedy : 'it needs Quorate members, and a finalized store';
    warnOnce(`${subject} has no effect yet: ${why}`, this.#client.backend.logger);
    return false;
  }

  /**
   * Like {@link ClusterMode.has}, but it asks the cluster before it rejects.
   * @throws QuorateError `native-store-required`, `timeout`, `aborted`, `closing`
   */
  async require(need: Need, subject: string, limits: Limits): Promise<void> {
    if (!this.#meets(need)) await this.#client.retry(limits, (attempt) => this.check(attempt));
    this.requireKnown(need, subject);
  }

  /**
   * Like {@link ClusterMode.require}, but by the latest check, so it needs no quorum.
   * @throws QuorateError `native-store-required`
   */
  requireKnown(need: Need, subject: string): void {
    if (this.#meets(need)) return;
    this.refreshFeatures();
    if (!this.isNative || need === 'native') throw nativeRequired(subject);
    throw new QuorateError('native-store-required', `cannot use ${subject} yet: ${levelRemedy}`, {
      details: { feature: releaseOf(need) },
    });
  }

  /**
   * Whether the cluster may have switched to native store commands since the last check. False if a
   * check has just found only etcd's API: the members would have to restart on a newer release
   * first.
   */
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
    if (!this.isNative) this.refreshFeatures();
  }

  /** Like {@link ClusterMode.refresh}, but also on a native cluster, whose members may be upgraded. */
  refreshFeatures(): void {
    const { clock, closed, backend } = this.#client;
    if (clock.monotonicMs() - this.#checkedMs < recheckMs) return;
    this.#checkedMs = clock.monotonicMs();
    this.check({ signal: closed, timeoutMs: recheckMs }).catch((err: unknown) => {
      backend.logger.debug({ err }, "could not check the cluster's mode and features");
    });
  }

  /** Resolves when existing data is converted. @throws QuorateError `native-store-required` */
  async finalize(limits: Limits): Promise<void> {
    let maybeApplied = false;
    const attempt = async (attemptLimits: AttemptLimits): Promise<Status | undefined> => {
      const before = maybeApplied;
      maybeApplied = true;
      try {
        return await this.#request(messageKinds.finalize, attemptLimits);
      } catch (error) {
        // Members treat this request as a read, so a transient error lacks `maybeApplied` even if
        // it applied.
        maybeApplied = before || mayBeApplied(error) || isTransient(error);
        throw error;
      }
    };
    for (;;) {
      const status = await this.#client.retry(limits, attempt).catch((error: unknown) => {
        throw withOutcome(error, maybeApplied);
      });
      if (status?.mode !== 'native') {
        const text = 'cannot finalize the store: every member must be a Quorate member';
        throw new QuorateError('native-store-required', text);
      }
      this.#learn(status);
      if (!status.migrating) return;
      await this.#client.rest(50, limits.signal);
    }
  }

  #meets(need: Need): boolean {
    return this.isNative && (need === 'native' || hasBehaviour(this.#features, need));
  }

  #learn(status: Status | undefined): void {
    this.#checkedMs = this.#client.clock.monotonicMs();
    this.#confirmedMs = this.#checkedMs;
    this.#features = new Set(status?.features);
    this.recoversAutomatically = status?.recoversAutomatically;
    if (status?.mode === 'native') this.requestBytesMax = status.requestBytesMax;
    // A late response from before the switch to native commands must not switch the mode back.
    if (this.isNative) return;
    if (status?.mode === 'finalizable' && this.mode !== 'finalizable') {
      this.#client.backend.logger.warn(
        {},
        'the store runs in its slower compatibility mode: once every process that uses it is upgraded, run `quorate finalize` or call store.finalize()',
      );
    }
    this.mode = status?.mode ?? 'etcd';
    if (status?.mode === 'native') this.sawTime(status.nowMs);
  }

  async #request(kind: number, limits: AttemptLimits): Promise<Status | undefined> {
    let status: Status;
    try {
      status = decodeMessage<Status>(
        await this.#client.backend.native(encodeMessage(kind, '{}'), limits),
      ).header;
    } catch (error) {
      if (hasCode(error, 'native-store-required')) return undefined;
      throw error;
    }
    if (hasRelease(new Set(status.features), minimumLevel)) return status;
    // A cluster that the previous release has just restored is below the level for a moment.
    throw this.#features.size > 0
      ? new QuorateError('no-leader', lowLevelError().message)
      : lowLevelError();
  }

  /**
   * Finds etcd's limit on operations, which it does not report, with a transaction just over the
   * default. etcd checks the size before permissions. A raised limit is left for etcd to enforce.
   */
  async #probeOperationsMax(limits: AttemptLimits): Promise<number> {
    const read = rangeRequest(`${ownPrefix}receipt/`);
    try {
      await this.#client.backend.call(
        'transact',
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
