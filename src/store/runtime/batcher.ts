/**
 * Sends calls to a native backend in batches, one batch at a time. Calls therefore apply in the order
 * in which they were made, and a batch's sequence number is enough to make its retries harmless.
 */
import { QuorateError } from '../../base/errors.ts';
import {
  batchCallsMax,
  decodeMessage,
  encodeMessage,
  isWireError,
  messageKinds,
  type Response,
  sameCall,
  tooLarge,
} from '../../primitives/native/protocol.ts';
import type { Call, PendingCalls } from './calls.ts';
import { isTransient, mayBeApplied } from './failures.ts';
import type { RetryingClient } from './retrying-client.ts';

export interface BatcherInit {
  readonly client: RetryingClient;
  readonly pending: PendingCalls;
  /** What the client knows about the cluster. */
  readonly cluster: { nowMs: number; requestBytesMax: number };
  /** Takes back calls because the cluster is not native any more. */
  fallBack(calls: readonly Call[]): void;
}

interface Batch {
  readonly calls: Call[];
  readonly request: Uint8Array;
}

const batchBytesMax = 512 * 1024;
const attemptMsMax = 7_000;
const noBlobs: readonly Uint8Array[] = [];

export class Batcher {
  readonly #init: BatcherInit;
  readonly #writes: boolean;
  readonly #id: string;
  #sequence = 0;
  #queue: Call[] = [];
  #taken = 0;
  #running = false;

  constructor(init: BatcherInit, kind: 'commands' | 'queries') {
    const { random } = init.client.backend;
    this.#init = init;
    this.#writes = kind === 'commands';
    this.#id = [0, 1, 2].map(() => random.uint32().toString(36)).join('.');
  }

  add(call: Call): void {
    this.#queue.push(call);
    if (!this.#running) void this.#run();
  }

  async #run(): Promise<void> {
    const { client, pending } = this.#init;
    this.#running = true;
    // A batch that may have been applied is repeated unchanged. Any other is rebuilt from live calls.
    let unsure: Batch | undefined;
    for (let failures = 0; unsure !== undefined || this.#queue.length > 0; ) {
      await new Promise<void>((resolve) => {
        client.clock.endOfTurn(resolve);
        client.backend.expectRequest?.();
      });
      while (this.#writes && client.held !== undefined) await client.held;
      if (unsure?.calls.every(({ settled }) => settled)) unsure = undefined;
      const batch: Batch | undefined = unsure ?? this.#take();
      if (batch === undefined) continue;
      const wasUnsure: boolean = unsure !== undefined;
      unsure = undefined;
      for (const call of batch.calls) call.maybeApplied = this.#writes;
      try {
        const response = await client.backend.native(batch.request, {
          signal: client.closed,
          timeoutMs: attemptMsMax,
        });
        this.#settle(batch.calls, response, wasUnsure);
        pending.lastFailure = undefined;
        failures = 0;
      } catch (error) {
        const isUnsure: boolean = this.#writes && (wasUnsure || mayBeApplied(error));
        for (const call of batch.calls) call.maybeApplied = isUnsure;
        if (!isTransient(error)) {
          for (const call of batch.calls) call.reject(error);
          continue;
        }
        pending.lastFailure = error;
        if (isUnsure) unsure = batch;
        this.#putBack(isUnsure ? [] : batch.calls);
        // Every call of this store waits behind the retry, so the backoff stays short.
        await client.rest(client.backoffMs(Math.min(++failures, 4)));
      }
    }
    this.#running = false;
  }

  #take(): Batch | undefined {
    const { cluster } = this.#init;
    // JSON is measured in characters, which take up to three bytes.
    const sizeMax = Math.min(batchBytesMax, cluster.requestBytesMax / 4);
    const calls: Call[] = [];
    const blobs: Uint8Array[] = [];
    let json = '';
    for (
      let size = 0;
      this.#taken < this.#queue.length && calls.length < batchCallsMax;
      this.#taken++
    ) {
      const call = this.#queue[this.#taken]!;
      if (call.settled) continue;
      const part = isRepeated(call, calls.at(-1))
        ? `${sameCall}`
        : `["${call.rule.name}",${JSON.stringify(call.args)},${call.blobs.length}]`;
      size += part.length;
      for (const blob of call.blobs) size += blob.length + 4;
      if (size > sizeMax && calls.length > 0) break;
      json = calls.push(call) === 1 ? part : `${json},${part}`;
      for (const blob of call.blobs) blobs.push(blob);
    }
    if (2 * this.#taken >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#taken);
      this.#taken = 0;
    }
    if (calls.length === 0) return undefined;
    const request = this.#writes
      ? encodeMessage(
          messageKinds.commands,
          `{"client":"${this.#id}","sequence":${++this.#sequence},"sinceMs":${cluster.nowMs},"calls":[${json}]}`,
          blobs,
        )
      : encodeMessage(messageKinds.queries, `{"calls":[${json}]}`);
    if (request.length <= cluster.requestBytesMax) return { calls, request };
    for (const call of calls) call.reject(tooLarge(request.length, cluster.requestBytesMax));
    return undefined;
  }

  /** Also drops settled calls, which would pile up during an outage. */
  #putBack(calls: readonly Call[]): void {
    this.#queue = calls.concat(this.#queue.slice(this.#taken)).filter(({ settled }) => !settled);
    this.#taken = 0;
  }

  #settle(calls: readonly Call[], response: Uint8Array, wasUnsure: boolean): void {
    const { header, blobs } = decodeMessage<Response>(response);
    const { nowMs, results = [] } = header;
    if (header.results === undefined && wasUnsure) {
      throw new QuorateError(
        'outcome-unknown',
        'the cluster no longer knows whether this write was applied: read the state before you retry',
      );
    }
    for (const call of calls) call.maybeApplied = false;
    if (header.finalized === false) return this.#init.fallBack(calls);
    if (this.#writes) this.#init.cluster.nowMs = nowMs;
    let blob = 0;
    for (let at = 0; at < results.length; at++) {
      const result = results[at]!;
      if (isWireError(result)) {
        calls[at]!.reject(new QuorateError(result.code, result.message, result));
        continue;
      }
      const own = result[2] === 0 ? noBlobs : blobs.slice(blob, blob + result[2]);
      blob += result[2];
      calls[at]!.resolve({ value: result[0], revision: result[1], blobs: own, nowMs });
    }
    if (results.length < calls.length) this.#putBack(calls.slice(results.length));
  }
}

function isRepeated({ rule, args, blobs }: Call, previous: Call | undefined): boolean {
  if (rule !== previous?.rule || blobs.length !== previous.blobs.length) return false;
  const before = previous.args;
  if (!Array.isArray(args) || !Array.isArray(before)) return args === before;
  return args.length === before.length && args.every((value, at) => value === before[at]);
}
