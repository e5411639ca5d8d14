/**
 * Runs the store's operations ("rules"), such as a put or a queue claim. They run inside the
 * cluster if it supports native store commands. Otherwise they run in this process, and commit as
 * optimistic etcd transactions.
 */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { Changes } from '../../primitives/changes.ts';
import type { AnyRule, Rule } from '../../primitives/view.ts';
import { OptimisticExecutor } from '../etcd/optimistic/optimistic-executor.ts';
import { Batcher } from './batcher.ts';
import { CallQueue } from './call-queue.ts';
import { FieldReceiver, PendingCalls, type Receiver, type Reply, StoreCall } from './calls.ts';
import { ClusterMode } from './cluster-mode.ts';
import type { Limits } from './deadline.ts';
import { isTransient } from './failures.ts';
import type { PendingBytes } from './pending-bytes.ts';
import { Polls } from './polls.ts';
import type { RetryingClient } from './retrying-client.ts';
import type { SessionKeeper } from './session.ts';

const noBlobs: readonly Uint8Array[] = [];
const noReply: Reply<null> = { value: null, revision: 0, blobs: noBlobs, nowMs: 0 };
const attemptMsMax = 7_000;

/** A command whose changes have events. `send` runs it with other changes. */
export interface EventCommand<Value> {
  readonly changes: Changes;
  readonly blobs: readonly Uint8Array[];
  /** What is left of the caller's limits. */
  limits(): Limits;
  send(changes: Changes, blobs: readonly Uint8Array[]): Promise<Reply<Value>>;
}

/** Holds a command's place among the early calls. It resolves, without being sent, when its turn comes. */
class Placeholder extends StoreCall {}

export class Executor {
  readonly cluster: ClusterMode;
  /** Takes over such commands from {@link Executor.run}. See `keys/event-copier.ts`. */
  eventCopier: { run<Value>(command: EventCommand<Value>): Promise<Reply<Value>> } | undefined;
  readonly #client: RetryingClient;
  readonly #pending: PendingCalls;
  readonly #commands: Batcher;
  readonly #queries: Batcher;
  readonly #optimistic: OptimisticExecutor;
  readonly #polls: Polls;
  /** Calls made before the cluster's mode is known. */
  readonly #early = new CallQueue();
  #isConnecting = false;

  constructor(client: RetryingClient, sessions: SessionKeeper, pendingBytes: PendingBytes) {
    const cluster = new ClusterMode(client);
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
    this.#polls = new Polls(client, cluster, (rule, args, limits) => this.run(rule, args, limits));
  }

  /**
   * Runs one operation. It takes effect at most once, however often it has to be sent.
   * @throws QuorateError `timeout`, `aborted`, `closing`, `store-overloaded`, or the operation's
   * rejection
   */
  run<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: Limits = {},
    blobs: readonly Uint8Array[] = noBlobs,
  ): Promise<Reply<Value>> {
    const changes = (args as { changes?: Changes } | null)?.changes;
    const { eventCopier, cluster } = this;
    if (changes?.events === undefined || eventCopier === undefined || cluster.has('kept-events'))
      return this.#run(rule, args, limits, blobs);
    // Only the cluster's first response tells whether the events need copies.
    return new Promise((resolve, reject) => {
      const left = (): Limits => ({
        signal: limits.signal,
        timeoutMs: turn.deadlineMs - this.#client.clock.monotonicMs(),
      });
      const send: EventCommand<Value>['send'] = (changes, blobs) =>
        this.#run(rule, { ...args, changes }, left(), blobs);
      const start = () => resolve(eventCopier.run({ changes, blobs, limits: left, send }));
      const turn = new Placeholder(rule as AnyRule, args, blobs, { resolve: start, reject });
      if (this.#pending.track(turn, limits)) this.#route(turn);
    });
  }

  #run<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: Limits,
    blobs: readonly Uint8Array[],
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
    limits: Limits,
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
    limits: Limits,
    blobs: readonly Uint8Array[],
    receiver: Receiver<Value>,
  ): void {
    const call = new StoreCall(rule as AnyRule, args, blobs, receiver);
    if (this.#pending.track(call, limits)) this.#route(call);
  }

  /** Enforces the limits of a call that its owner carries out. Returns false if it was rejected. */
  track(call: StoreCall, limits: Limits): boolean {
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
    } else if (call instanceof Placeholder) call.resolve(noReply);
    else if (mode !== 'native') this.#optimistic.add(call);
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
