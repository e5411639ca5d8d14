/** Waits until a query has a result: for idle workers, subscribers and callers of `result()`. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { stringifyJson } from '../../base/json.ts';
import {
  decodeMessage,
  errorOf,
  isWireError,
  type Response,
} from '../../primitives/native/protocol.ts';
import { type AnyRule, nativeRequired } from '../../primitives/view.ts';
import { timedOut } from '../backends/calls/deadline.ts';
import { isTransient, withOutcome } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { WaitMultiplexer } from '../backends/calls/wait-multiplexer.ts';
import type { Reply } from './calls.ts';

const attemptMsMax = 7_000;

export class Polls {
  readonly #client: RetryingClient;
  /** Multiplexes the waits over one long poll. It reports progress as cluster times. */
  readonly #waits: WaitMultiplexer<number>;

  constructor(client: RetryingClient) {
    const { backend, clock, closed } = client;
    this.#client = client;
    this.#waits = new WaitMultiplexer({
      clock,
      closed,
      random: backend.random,
      waitMs: backend.pollMs,
      send: (request, limits) => backend.native(request, limits),
    });
  }

  /**
   * The value is null if the wait ended early. The query then had no result up to the reply's
   * `nowMs`.
   */
  async poll(rule: AnyRule, args: unknown, signal: CancelSignal): Promise<Reply<unknown>> {
    const client = this.#client;
    const subject = stringifyJson([rule.name, args, 0]);
    let failingSinceMs: number | undefined;
    for (let failures = 1; ; failures++) {
      const { result, position, isLost, error } = await this.#waits.wait(subject, signal);
      if (result !== undefined) return replyOf(result);
      if (error !== undefined && !isTransient(error)) throw withOutcome(error, false);
      if (position !== undefined) return { value: null, revision: 0, blobs: [], nowMs: position };
      if (error === undefined) continue;
      failingSinceMs ??= client.clock.monotonicMs();
      if (client.clock.monotonicMs() - failingSinceMs > attemptMsMax)
        throw client.explain(timedOut(attemptMsMax), error);
      if (!isLost) await client.rest(client.backoffMs(failures), signal);
    }
  }
}

function replyOf(response: Uint8Array): Reply<unknown> {
  const { header, blobs } = decodeMessage<Response>(response);
  const result = header.results?.[0];
  if (result === undefined) throw nativeRequired('long polls');
  if (isWireError(result)) throw errorOf(result);
  return { value: result[0], revision: result[1], blobs, nowMs: header.nowMs };
}
