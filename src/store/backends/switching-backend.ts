/**
 * A backend that forwards to another one, which its owner can replace at any time. All of them must
 * have the same history, but their cluster ids may differ. A call that a switch interrupts fails
 * with `connection-lost`, which the store retries. The owner closes the backends and watches for
 * their shutdown.
 */
import { CancelController, whenFired } from '../../base/cancel-signal.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { BoardMemory } from '../../kv/store/read-leases/board.ts';
import type { ManagedStatus } from '../../member/cluster/manager.ts';
import { onlyReads } from '../../mvcc/check-request.ts';
import type { TxnRequest } from '../../mvcc/request.ts';
import { isLongPoll, messageKinds } from '../../primitives/native/protocol.ts';
import type {
  AttemptLimits,
  Backend,
  BackendCall,
  BackendCloseOptions,
  BackendPorts,
  BackendWatch,
  BackgroundRenewal,
  ConsoleHost,
  MemberFault,
  Served,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from './backend.ts';
import { Deadline, storeClosed } from './calls/deadline.ts';
import { isQuorateError } from './calls/failures.ts';
import { type VirtualClock, withDefaults } from './defaults.ts';
import { LiveRegistry, snapshotOf } from './live-registry.ts';
import { embeddedMetricNames } from './space-metrics.ts';

/** The codes with which a backend fails calls while shutting down, before its owner has noticed. */
const endings: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'closing',
  'member-failed',
  'removed',
  'removed-member',
  'not-a-member',
  'wrong-cluster',
]);

/**
 * How long a closing store waits for its last requests: long enough to outlast a backend switch.
 */
export const switchingFarewellMs = 3_000;

/** Gets the calls that concern the switched backends' lifetime. */
export interface SwitchOwner {
  retire(isRetiring: boolean): void;
  close(options: BackendCloseOptions): Promise<void>;
  /** Added to the warnings of the current backend. */
  warning?(): string | undefined;
}

export class SwitchingBackend extends withDefaults<VirtualClock>() implements Backend {
  /** A long-poll duration that suits every backend, because a switch may redirect the poll. */
  readonly pollMs = 1_000;
  readonly #registry = new LiveRegistry(() => snapshotOf(this.#current?.metricsRegistry));
  readonly #owner: SwitchOwner;
  readonly #ended = new CancelController();
  #current: Backend | undefined;
  /** Fires when `#current` changes, or when no further backend will follow. */
  #switched = new CancelController();
  #obstacle = '';
  #formerName: string | undefined;
  /** The error that ended this backend. Once it is set, no further backend will be switched in. */
  #over: QuorateError | undefined;
  #closing: Promise<void> | undefined;

  constructor(ports: BackendPorts, owner: SwitchOwner) {
    super(ports);
    this.#owner = owner;
    this.#registry.include(embeddedMetricNames);
  }

  /** @param obstacle why calls cannot succeed, for the messages of timeouts */
  use(next: Backend | undefined, obstacle = ''): void {
    this.#obstacle = /^\w/.test(obstacle) ? `: ${obstacle}` : obstacle;
    if (next === this.#current) return;
    this.#formerName = this.memberName;
    this.#current = next;
    const previous = this.#switched;
    this.#switched = new CancelController();
    const unfollow = LiveRegistry.follow(next?.metricsRegistry, (all) =>
      this.#registry.include(all),
    );
    this.#switched.subscribe(unfollow);
    previous.fire(undefined);
  }

  /** Tells the store that no backend will follow. Its last calls still go to the current one, if any. */
  end(error: QuorateError): void {
    if (this.#over !== undefined) return;
    this.#finish(error);
    this.#ended.fire(error);
  }

  /** Has the metrics of the current backend. The owner may register its own. */
  get metricsRegistry(): LiveRegistry {
    return this.#registry;
  }

  get served(): Served | undefined {
    return this.#current?.served;
  }

  get consoleHost(): ConsoleHost | undefined {
    return this.#current?.consoleHost;
  }

  get currentRevision(): number | undefined {
    return this.#current?.currentRevision;
  }

  get farewellMs(): number {
    return this.#current?.farewellMs ?? switchingFarewellMs;
  }

  get memberName(): string | undefined {
    return this.#current?.memberName ?? this.#formerName;
  }

  get obstacle(): string {
    return this.#obstacle || (this.#current?.obstacle ?? '');
  }

  native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const writes = request[0] !== messageKinds.queries && !isLongPoll(request);
    return this.#forward(limits, writes, (backend, left) => backend.native(request, left));
  }

  readonly call: BackendCall = (name, input, limits) => {
    const writes = name === 'transact' ? !onlyReads(input as TxnRequest) : name !== 'range';
    return this.#forward(limits, writes, (backend, left) => backend.call(name, input, left));
  };

  members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    return this.#forward(limits, false, (backend, left) => backend.members(left));
  }

  clusterStatus(limits: AttemptLimits): Promise<ManagedStatus | undefined> {
    return this.#forward(limits, false, (backend, left) => backend.clusterStatus(left));
  }

  user(limits: AttemptLimits): ReturnType<Backend['user']> {
    return this.#forward(limits, false, (backend, left) => backend.user(left));
  }

  alarm(limits: AttemptLimits): Promise<'no-space' | 'corrupt' | undefined> {
    return this.#forward(limits, false, (backend, left) => backend.alarm(left));
  }

  async fault(limits: AttemptLimits): Promise<MemberFault | undefined> {
    const fault = await this.#forward(limits, false, (backend, left) => backend.fault(left));
    const message = [fault?.message, this.#owner.warning?.()].filter(Boolean).join('; ');
    return message === '' ? undefined : { status: fault?.status ?? 'ok', message };
  }

  flush(limits: AttemptLimits, canWait: boolean): Promise<boolean> {
    return this.#forward(limits, false, (backend, left) => backend.flush(left, canWait));
  }

  async isNeeded(): Promise<boolean> {
    return (await this.#current?.isNeeded()) === true;
  }

  async leaseReads(board: BoardMemory): Promise<number> {
    return (await this.#current?.leaseReads(board)) ?? 0;
  }

  retire(isRetiring: boolean): void {
    this.#owner.retire(isRetiring);
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const stopped = new CancelController();
    let inner: BackendWatch | undefined;
    let lastClusterId: bigint | undefined;
    const close = (): void => {
      stopped.fire(undefined);
      inner?.close();
      inner = undefined;
    };
    const end = (error: QuorateError): void => {
      if (stopped.aborted) return;
      close();
      receiver.ended(error);
    };
    const start = (): void => {
      const backend = this.#current;
      if (stopped.aborted) return;
      if (backend === undefined && this.#over !== undefined) return end(this.#over);
      whenFired([this.#switched, stopped], backend ? () => end(replaced(false)) : start);
      if (backend === undefined) return;
      const ended = (error: unknown) => end(this.#translate(error, backend) as QuorateError);
      try {
        inner = backend.watch(range, {
          received: (events, revision) => stopped.aborted || receiver.received(events, revision),
          quiet: (revision) => receiver.quiet?.(revision),
          servedBy: (clusterId, mayHaveRestarted) => {
            const hasChanged = clusterId !== (lastClusterId ?? clusterId);
            lastClusterId = clusterId;
            receiver.servedBy?.(0n, mayHaveRestarted || hasChanged);
          },
          ended,
        });
        if (stopped.aborted) close();
      } catch (error) {
        ended(error);
      }
    };
    start();
    return { resume: () => inner?.resume(), progress: () => inner?.progress?.(), close };
  }

  renewInBackground(id: bigint, intervalMs: number): BackgroundRenewal {
    const { clock } = this;
    let inner: BackgroundRenewal | undefined;
    let renewedMs = Number.NEGATIVE_INFINITY;
    let unlisten: () => void;
    const ageMs = (): number =>
      Math.min(clock.monotonicMs() - renewedMs, inner?.ageMs() ?? Number.POSITIVE_INFINITY);
    const move = (): void => {
      renewedMs = clock.monotonicMs() - ageMs();
      inner?.stop();
      inner = this.#current?.renewInBackground(id, intervalMs);
      unlisten = whenFired([this.#switched], move);
    };
    move();
    const stop = (): void => {
      unlisten();
      inner?.stop();
    };
    return { ageMs, stop };
  }

  /**
   * Switching backends after the first chunk fails the backup: another member's bytes would differ.
   */
  async *backup(): AsyncGenerator<Uint8Array, void> {
    const limits = { signal: new CancelController(), timeoutMs: Number.POSITIVE_INFINITY };
    for (let hasBegun = false; ;) {
      const backend = await this.#forward(limits, false, async (current) => current);
      try {
        for await (const chunk of backend.backup()) {
          hasBegun = true;
          yield chunk;
        }
        return;
      } catch (error) {
        if (hasBegun || backend === this.#current) throw this.#translate(error, backend);
      }
    }
  }

  onEnd(listener: (error: QuorateError) => void): () => void {
    let isWanted = true;
    // Never call the listener synchronously, because a store subscribes in its constructor.
    const report = (error: unknown): void =>
      void Promise.resolve().then(() => isWanted && listener(error as QuorateError));
    const unlisten = whenFired([this.#ended], report);
    return () => {
      isWanted = false;
      unlisten();
    };
  }

  close(options: BackendCloseOptions = {}): Promise<void> {
    // Calls fail only afterwards, because an uncaught rejection would end the process too early.
    this.#closing ??= this.#owner.close(options).finally(() => {
      if (this.#over === undefined) this.#finish(storeClosed());
    });
    return this.#closing;
  }

  #finish(error: QuorateError): void {
    this.#over = error;
    if (this.#current !== undefined) return;
    const waiting = this.#switched;
    this.#switched = new CancelController();
    waiting.fire(undefined);
  }

  #forward<Result>(
    limits: AttemptLimits,
    writes: boolean,
    send: (backend: Backend, limits: AttemptLimits) => Promise<Result>,
  ): Promise<Result> {
    const backend = this.#current;
    if (backend === undefined) {
      return this.#waitForSwitch(limits).then((left) => this.#forward(left, writes, send));
    }
    return new Promise((resolve, reject) => {
      const signal = new CancelController();
      const switched = this.#switched.subscribe(() => {
        const error = replaced(writes);
        reject(error);
        signal.fire(error);
      });
      // Only forward the abort. The backend rejects the call itself, because it knows whether the
      // call may have been applied.
      const unlisten = whenFired([limits.signal], (reason) => signal.fire(reason));
      const attempt = async (): Promise<void> => {
        try {
          resolve(await send(backend, { signal, timeoutMs: limits.timeoutMs }));
        } catch (error) {
          reject(this.#translate(error, backend));
        }
        switched.cancel();
        unlisten();
      };
      void attempt();
    });
  }

  /** @returns the limits with the remaining timeout */
  async #waitForSwitch(limits: AttemptLimits): Promise<AttemptLimits> {
    if (this.#over !== undefined) throw this.#over;
    const deadline = new Deadline({ clock: this.clock, closed: new CancelController() }, limits);
    const switched = this.#switched;
    await deadline
      .for(new Promise((resolve) => whenFired([switched, deadline.signal], resolve)))
      .finally(() => deadline.end());
    if (deadline.over !== undefined) await deadline.fail();
    return { signal: limits.signal, timeoutMs: deadline.leftMs };
  }

  #translate(error: unknown, backend: Backend): unknown {
    if (this.#over !== undefined || !isQuorateError(error)) return error;
    const hasEnded = endings.has(error.code) || backend.served?.member.isClosing === true;
    if (!hasEnded && backend === this.#current) return error;
    return new QuorateError('connection-lost', `the member in use has stopped: ${error.message}`, {
      maybeApplied: error.maybeApplied,
      cause: error,
    });
  }
}

function replaced(maybeApplied: boolean): QuorateError {
  return new QuorateError('connection-lost', 'the store switched to another member', {
    maybeApplied,
  });
}
