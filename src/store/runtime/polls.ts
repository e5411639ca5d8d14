/** Waits until a query has a result: for idle workers, subscribers and callers of `result()`. */
import { type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { stringifyJson } from '../../base/json.ts';
import {
  decodeMessage,
  encodeMessage,
  errorOf,
  isWireError,
  messageKinds,
  type Response,
} from '../../primitives/native/protocol.ts';
import { type AnyRule, nativeRequired } from '../../primitives/view.ts';
import { type Limits, timedOut } from '../backends/calls/deadline.ts';
import { isTransient, withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { WaitMultiplexer } from '../backends/calls/wait-multiplexer.ts';
import type { Reply } from './calls.ts';
import type { ClusterMode } from './cluster-mode.ts';

type RunQuery = (rule: AnyRule, args: unknown, limits: Limits) => Promise<Reply<unknown>>;

const attemptMsMax = 7_000;
/**
 * The most separate long polls. Members without release 0.4 need one per wait, and allow 256 per
 * client.
 */
export const singlePollsMax = 100;
/** Waits beyond `singlePollsMax` repeat their queries together, at this interval. */
export const queryEveryMs = 500;

export class Polls {
  readonly #client: RetryingClient;
  readonly #cluster: ClusterMode;
  readonly #runQuery: RunQuery;
  readonly #waitMs: number;
  /** Multiplexes the waits over one long poll. It reports progress as cluster times. */
  readonly #waits: WaitMultiplexer<number>;
  #singlePolls = 0;
  #nextQueries: Promise<void> | undefined;

  constructor(client: RetryingClient, cluster: ClusterMode, runQuery: RunQuery) {
    const { backend, clock, closed } = client;
    this.#client = client;
    this.#cluster = cluster;
    this.#runQuery = runQuery;
    this.#waitMs = backend.pollMs;
    this.#waits = new WaitMultiplexer({
      clock,
      closed,
      random: backend.random,
      waitMs: this.#waitMs,
      send: (request, limits) => backend.native(request, limits),
    });
  }

  /**
   * The value is null if the wait ended early. The query then had no result up to the reply's
   * `nowMs`.
   */
  poll(rule: AnyRule, args: unknown, signal: CancelSignal): Promise<Reply<unknown>> {
    if (this.#cluster.has('shared-polls')) return this.#multiplexed(rule, args, signal);
    return this.#singlePolls < singlePollsMax
      ? this.#single(rule, args, signal)
      : this.#queryLater(rule, args, signal);
  }

  async #multiplexed(rule: AnyRule, args: unknown, signal: CancelSignal): Promise<Reply<unknown>> {
    const client = this.#client;
    const subject = stringifyJson([rule.name, args, 0]);
    let failingSinceMs: number | undefined;
    for (let failures = 1; ; failures++) {
      const { result, position, isLost, error } = await this.#waits.wait(subject, signal);
      if (result !== undefined) return replyOf(result);
      if (error !== undefined && !isTransient(error)) {
        // The cluster may have been replaced by one of an earlier release.
        if (isLost) this.#cluster.refreshFeatures();
        throw withOutcome(error, false);
      }
      if (position !== undefined) return { value: null, revision: 0, blobs: [], nowMs: position };
      if (error === undefined) continue;
      failingSinceMs ??= client.clock.monotonicMs();
      if (client.clock.monotonicMs() - failingSinceMs > attemptMsMax)
        throw client.explain(timedOut(attemptMsMax), error);
      if (!isLost) await client.rest(client.backoffMs(failures), signal);
    }
  }

  async #single(rule: AnyRule, args: unknown, signal: CancelSignal): Promise<Reply<unknown>> {
    const client = this.#client;
    const waitMs = this.#waitMs;
    const json = stringifyJson({ calls: [[rule.name, args, 0]], waitMs });
    const request = encodeMessage(messageKinds.poll, json);
    this.#singlePolls++;
    try {
      return replyOf(
        await client.retry({ signal, timeoutMs: waitMs + attemptMsMax }, (limits) =>
          client.backend.native(request, limits),
        ),
      );
    } finally {
      this.#singlePolls--;
    }
  }

  async #queryLater(rule: AnyRule, args: unknown, signal: CancelSignal): Promise<Reply<unknown>> {
    // Query before waiting, so that a subscription with a backlog reads its pages without delay.
    const reply = await this.#runQuery(rule, args, { signal });
    if (reply.value !== null) return reply;
    this.#nextQueries ??= this.#client.rest(queryEveryMs).then(() => {
      this.#nextQueries = undefined;
    });
    const due = this.#nextQueries;
    await new Promise<unknown>((resolve) => {
      void due.then(resolve).finally(whenFired([signal], resolve));
    });
    return reply;
  }
}

function replyOf(response: Uint8Array): Reply<unknown> {
  const { header, blobs } = decodeMessage<Response>(response);
  const result = header.results?.[0];
  if (result === undefined) throw nativeRequired('long polls');
  if (isWireError(result)) throw errorOf(result);
  return { value: result[0], revision: result[1], blobs, nowMs: header.nowMs };
}
