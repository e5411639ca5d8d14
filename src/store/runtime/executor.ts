/** Runs the store's rules: inside the cluster if it supports them, otherwise optimistically from here. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Response,
} from '../../primitives/native/protocol.ts';
import { type AnyRule, nativeRequired, type Rule } from '../../primitives/view.ts';
import { OptimisticExecutor } from '../optimistic/optimistic-executor.ts';
import { Batcher } from './batcher.ts';
import { Call, PendingCalls, type Reply } from './calls.ts';
import { ClusterMode } from './cluster-mode.ts';
import type { Limits } from './deadline.ts';
import { isTransient } from './failures.ts';
import type { RetryingClient } from './retrying-client.ts';
import type { SessionKeeper } from './session.ts';

const noBlobs: readonly Uint8Array[] = [];
const attemptMsMax = 7_000;
const pollMsDefault = 4_000;

export class Executor {
  readonly cluster: ClusterMode;
  readonly #client: RetryingClient;
  readonly #pending: PendingCalls;
  readonly #commands: Batcher;
  readonly #queries: Batcher;
  readonly #optimistic: OptimisticExecutor;
  /** Calls made before the cluster's mode is known. */
  #early: Call[] = [];

  constructor(client: RetryingClient, sessions: SessionKeeper) {
    const cluster = new ClusterMode(client);
    const pending = new PendingCalls(client);
    const reroute = (calls: readonly Call[]): void => {
      for (const call of calls) this.#route(call);
    };
    const fallBack = (calls: readonly Call[]): void => {
      cluster.mode = undefined;
      reroute(calls);
    };
    this.cluster = cluster;
    this.#client = client;
    this.#pending = pending;
    this.#commands = new Batcher({ client, pending, cluster, fallBack }, 'commands');
    this.#queries = new Batcher({ client, pending, cluster, fallBack }, 'queries');
    this.#optimistic = new OptimisticExecutor({ client, pending, cluster, sessions, reroute });
  }

  /**
   * Runs one operation. It takes effect at most once, however often it has to be sent.
   * @throws QuorateError `timeout`, `aborted`, `closing`, or the rule's rejection
   */
  run<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: Limits = {},
    blobs: readonly Uint8Array[] = noBlobs,
  ): Promise<Reply<Value>> {
    const call = new Call(rule as AnyRule, args, blobs);
    if (this.#pending.track(call, limits)) this.#route(call);
    return call.promise as Promise<Reply<Value>>;
  }

  /** One long poll on a native cluster. The value is null if nothing happened in time. */
  async poll<Args, Value>(
    rule: Rule<Args, Value>,
    args: NoInfer<Args>,
    signal: CancelSignal,
  ): Promise<Reply<Value>> {
    const { backend } = this.#client;
    const waitMs = backend.pollMs ?? pollMsDefault;
    const request = encodeMessage(
      messageKinds.poll,
      JSON.stringify({ calls: [[rule.name, args, 0]], waitMs }),
    );
    const response = await this.#client.retry(
      { signal, timeoutMs: waitMs + attemptMsMax },
      (limits) => backend.native(request, limits),
    );
    const { header, blobs } = decodeMessage<Response>(response);
    const result = header.results?.[0];
    if (result === undefined) throw nativeRequired('long polls');
    if ('code' in result) throw new QuorateError(result.code, result.message, result);
    return { value: result[0] as Value, revision: result[1], blobs, nowMs: header.nowMs };
  }

  #route(call: Call): void {
    const { mode } = this.cluster;
    if (mode === undefined || this.#early.length > 0) {
      if (this.#early.push(call) === 1) void this.#connect();
    } else if (mode !== 'native') this.#optimistic.add(call);
    else if (call.rule.query) this.#queries.add(call);
    else this.#commands.add(call);
  }

  async #connect(): Promise<void> {
    const client = this.#client;
    for (let failures = 1; this.#early.length > 0; failures++) {
      try {
        await this.cluster.check({ signal: client.closed, timeoutMs: attemptMsMax });
        for (const call of this.#early.splice(0)) this.#route(call);
        return;
      } catch (error) {
        this.#pending.lastFailure = error;
        if (isTransient(error)) await client.rest(client.backoffMs(Math.min(failures, 5)));
        else for (const call of this.#early) call.reject(error);
        this.#early = this.#early.filter(({ settled }) => !settled);
      }
    }
  }
}
