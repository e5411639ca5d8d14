/**
 * Runs the store's operations ("rules"), such as a put or a queue claim. They run inside the
 * cluster if it supports native store commands. Otherwise they run in this process, and commit as
 * optimistic etcd transactions.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { AnyRule, Rule } from '../../primitives/view.ts';
import type { CallLimits } from '../backends/calls/deadline.ts';
import { isTransient } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { Batcher } from './batcher.ts';
import { CallQueue } from './call-queue.ts';
import { FieldReceiver, PendingCalls, type Receiver, type Reply, StoreCall } from './calls.ts';
import { ClusterMode } from './cluster-mode.ts';
import { OptimisticExecutor } from './optimistic/optimistic-executor.ts';
import type { PendingBytes } from './pending-bytes.ts';
import { Polls } from './polls.ts';
import type { SessionKeeper } from './session.ts';

const noBlobs: readonly Uint8Array[] = [];
const attemptMsMax = 7_000;

export interface ExecutorInit {
  readonly client: RetryingClient;
  readonly sessions: SessionKeeper;
  readonly pendingBytes: PendingBytes;
}

export class Executor {
  readonly cluster: ClusterMode;
  /** Called on the caller's stack, from which `simulateStore()` takes the source line. */
  onCall: ((rule: AnyRule) => void) | undefined;
  readonly #client: RetryingClient;
  readonly #pending: PendingCalls;
  readonly #commands: Batcher;
  readonly #queries: Batcher;
  readonly #optimistic: OptimisticExecutor;
  readonly #polls: Polls;
  /** Calls made before the cluster's mode is known. */
  readonly #early = new CallQueue();
  #isConnecting = false;

  /** @param cluster that of another executor, whose calls neither wait for this one's nor keep their order */
  constructor({ client, sessions, pendingBytes }: ExecutorInit, cluster = new ClusterMode(client)) {
    const pending = new PendingCalls(client, pendingBytes);
    const reroute = (calls: readonly StoreCall[]): void => {
      for (const call of calls) this.#route(call);
    };
    const fallBack = (calls: readonly StoreCall[]): void => {
      cluster.mode = undefined;
      reroute(calls);
    };
    this.cluster = cluster;
    this.#client = client;
    this.#pending = pending;
    this.#commands = new Batcher({ client, pending, cluster, fallBack }, 'commands');
    this.#queries = new Batcher({ client, pending, cluster, fallBack }, 'queries');
    this.#optimistic = new OptimisticExecutor({ client, pending, cluster, sessions, reroute });
    this.#polls = new Polls(client);
  }

  /**
   * Runs one operation. It takes effect at most once, however often it has to be sent.
   * @throws QuorateError `timeout`, `aborted`, `closing`, `store-overloaded`, or the operation's
   * rejection
   */
  run<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: CallLimits = {},
    blobs: readonly Uint8Array[] = noBlobs,
  ): Promise<Reply<Value>> {
    let receiver!: Receiver<Value>;
    const reply = new Promise<Reply<Value>>((resolve, reject) => {
      receiver = { resolve, reject };
    });
    this.send(rule, args, limits, blobs, receiver);
    return reply;
  }

  /** Like {@link Executor.run}, but resolves to one field of the reply. */
  runFor<Field extends 'value' | 'revision', Args, Result, Value>(
    field: Field,
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: CallLimits,
    blobs: readonly Uint8Array[] = noBlobs,
  ): Promise<Reply<Value>[Field]> {
    const receiver = new FieldReceiver<Value, Field>(field);
    this.send(rule, args, limits, blobs, receiver);
    return receiver.promise;
  }

  /** Like {@link Executor.run}, for a caller that has its own promise. */
  send<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: CallLimits,
    blobs: readonly Uint8Array[],
    receiver: Receiver<Value>,
  ): void {
    const call = new StoreCall(rule as AnyRule, args, blobs, receiver);
    if (this.track(call, limits)) this.#route(call);
  }

  /** Enforces the limits of a call that its owner carries out. Returns false if it was rejected. */
  track(call: StoreCall, limits: CallLimits): boolean {
    this.onCall?.(call.rule);
    return this.#pending.track(call, limits);
  }

  /**
   * Waits on a native cluster until a query has a result. That may take forever, so fire the signal when
   * the result is no longer needed. The value is null if the wait ended early.
   */
  poll<Args, Value>(
    rule: Rule<Args, Value>,
    args: NoInfer<Args>,
    signal: CancelSignal,
  ): Promise<Reply<Value>> {
    return this.#polls.poll(rule as AnyRule, args, signal) as Promise<Reply<Value>>;
  }

  #route(call: StoreCall): void {
    const { mode } = this.cluster;
    if (mode === undefined || this.#isConnecting) {
      this.#early.push(call);
      if (!this.#isConnecting) void this.#connect();
    } else if (mode !== 'native') this.#optimistic.add(call);
    else if (call.rule.query) this.#queries.add(call);
    else this.#commands.add(call);
  }

  async #connect(): Promise<void> {
    const client = this.#client;
    const early = this.#early;
    this.#isConnecting = true;
    for (let failures = 1; early.first !== undefined; failures++) {
      try {
        await this.cluster.check({ signal: client.closed, timeoutMs: attemptMsMax });
        break;
      } catch (error) {
        this.#pending.lastFailure = error;
        if (isTransient(error)) await client.rest(client.backoffMs(Math.min(failures, 5)));
        else for (const call of early.all()) call.reject(error);
      }
    }
    this.#isConnecting = false;
    for (const call of early.takeAll()) this.#route(call);
  }
}
