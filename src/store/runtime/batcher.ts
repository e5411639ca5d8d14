/**
 * Sends calls to a native backend in batches. Calls apply in the order in which they were made, and a
 * batch's sequence number makes its retries harmless.
 *
 * Under light load, a batch is sent while earlier ones are in flight. Members apply such a pipelined
 * batch only directly after all of its predecessor. So if a batch is cut short or certainly not
 * applied, none after it can ever apply, and their calls return to the queue. A batch that may have
 * been applied is repeated unchanged. Outcomes are handled in order, and pipelining resumes once
 * nothing is in flight.
 *
 * A batch that would take long to apply is split. Its parts are pipelined under any load, so that they
 * still share one round trip.
 */

import { type Behaviour, releaseOf } from '../../base/behaviours.ts';
import { QuorateError } from '../../base/errors.ts';
import { numberJson } from '../../base/json.ts';
import { randomId } from '../../ports/random.ts';
import { endOfTurn } from '../../ports/sleep.ts';
import {
  batchCallsMax,
  batchesInFlightMax,
  decodeMessage,
  encodeMessage,
  errorOf,
  isWireError,
  messageKinds,
  partsInFlightMax,
  type Response,
  tooLarge,
} from '../../primitives/native/protocol.ts';
import type { Shape } from '../../primitives/shape.ts';
import { hasCode, isTransient, mayBeApplied } from '../backends/calls/failures.ts';
import type { RetryingClient } from '../backends/calls/retrying-client.ts';
import { Backlog } from './backlog.ts';
import { BatchWork, ItemEstimates } from './batch-work.ts';
import { CallEncoder } from './call-encoder.ts';
import { CallQueue } from './call-queue.ts';
import type { PendingCalls, StoreCall } from './calls.ts';
import { type ClusterMode, levelRemedy, recheckMs } from './cluster-mode.ts';

export interface BatcherInit {
  readonly client: RetryingClient;
  readonly pending: PendingCalls;
  /** What the client knows about the cluster. */
  readonly cluster: ClusterMode;
  /**
   * Hands calls back to run as etcd transactions, because the cluster no longer has native
   * commands.
   */
  fallBack(calls: readonly StoreCall[]): void;
}

interface Batch {
  readonly calls: StoreCall[];
  readonly request: Uint8Array;
  readonly isPipelined: boolean;
  /** Whether it ended early because of its work, so that the next batch continues it. */
  readonly isPart: boolean;
  readonly hasPacked: boolean;
  readonly hasClaims: boolean;
  readonly hasEstimates: boolean;
  /** Whether a failed attempt may have been applied, or may still be. */
  isUnsure: boolean;
  isAnswered: boolean;
  /** When the current attempt began. */
  sentMs: number;
  /** The outcome of the current attempt. Undefined until the next one starts. */
  attempt: Promise<Outcome> | undefined;
}

interface Received {
  readonly header: Response;
  readonly blobs: readonly Uint8Array[];
}

type Outcome = Received | { readonly header: undefined; readonly error: unknown };

/**
 * Pipelining saves a call up to a round trip. With this many pending calls, the store waits for each batch
 * instead: a batch's overhead exceeds the cost of its calls, so many small ones would lower the throughput.
 */
const busyCallsMin = 12;
const batchBytesMax = 512 * 1024;
/** Each can return 14 MiB of items, and a member drops a connection that has 64 MiB queued. */
const claimingPartsMax = 4;
const attemptMsMax = 7_000;
const noBlobs: readonly Uint8Array[] = [];

export class Batcher {
  readonly #init: BatcherInit;
  readonly #writes: boolean;
  readonly #id: string;
  #sequence = 0;
  readonly #queue = new CallQueue();
  readonly #backlog: Backlog;
  #running = false;
  /** The batches in flight, with consecutive sequence numbers. */
  readonly #window: Batch[] = [];
  #hasFailed = false;
  #isPipeliningDue = false;
  /**
   * The most calls per batch. Halved while batches are rejected as too large, until one call is
   * left.
   */
  #callsMax = batchCallsMax;
  readonly #items = new ItemEstimates();
  /**
   * Whether a part of the queued reads fits in one response. If one is cut short, the responses after
   * it are transferred in vain. So the first part is sent alone, and a cut ends the splitting.
   */
  #readParts: 'untried' | 'fit' | 'cut' = 'untried';
  #plainUntilMs = Number.NEGATIVE_INFINITY;

  constructor(init: BatcherInit, kind: 'commands' | 'queries') {
    const { random } = init.client.backend;
    this.#init = init;
    this.#writes = kind === 'commands';
    this.#id = randomId(random);
    this.#backlog = new Backlog(init.client.clock);
  }

  add(call: StoreCall): void {
    this.#queue.push(call);
    if (this.#running) this.#pipelineSoon();
    else void this.#run();
  }

  async #run(): Promise<void> {
    const { client } = this.#init;
    const window = this.#window;
    this.#running = true;
    let wasAnswered = false;
    for (let failures = 0; window.length > 0 || this.#queue.first !== undefined;) {
      if (window[0]?.attempt === undefined) {
        await endOfTurn(client.clock);
        while (this.#writes && client.held !== undefined) await client.held;
        // Drop batches whose callers have all stopped waiting. They cannot apply late once a batch
        // with a higher sequence number has applied.
        if (window.every(({ calls }) => calls.every(({ settled }) => settled))) window.length = 0;
        if (window.length === 0 && this.#needsPreparation() && !(await this.#prepare())) {
          await client.rest(client.backoffMs(Math.min(++failures, 4)));
          continue;
        }
        if (window.length === 0) this.#hasFailed = false;
        const next = window[0] ?? this.#take();
        if (next === undefined) continue;
        this.#attempt(next);
      }
      const batch = window[0]!;
      const outcome = await batch.attempt!;
      batch.attempt = undefined;
      const followsSuccess = batch.isPipelined && wasAnswered;
      wasAnswered = outcome.header !== undefined;
      if (outcome.header !== undefined) {
        this.#settle(batch, outcome);
        failures = 0;
      } else if (this.#fail(batch, outcome.error)) {
        // Retry without backoff: the previous batch has just succeeded, so the outage is probably
        // over.
        if (followsSuccess) continue;
        // Every call of this store waits behind the retry, so the backoff stays short.
        await client.rest(client.backoffMs(Math.min(++failures, 4)));
      }
      this.#pipelineSoon();
    }
    this.#callsMax = batchCallsMax;
    this.#items.endBurst();
    this.#backlog.emptied();
    this.#running = false;
  }

  #pipelineSoon(): void {
    if (this.#isPipeliningDue || !this.#mayPipeline()) return;
    this.#isPipeliningDue = true;
    const { clock } = this.#init.client;
    if (this.#window.at(-1)!.isPart) clock.nextSlice(this.#pipeline);
    else clock.endOfTurn(this.#pipeline);
  }

  readonly #pipeline = (): void => {
    this.#isPipeliningDue = false;
    const batch = this.#mayPipeline() ? this.#take() : undefined;
    if (batch !== undefined) this.#attempt(batch);
  };

  #mayPipeline(): boolean {
    const { client, cluster } = this.#init;
    const window = this.#window;
    if (window.length === 0 || this.#hasFailed || this.#queue.first === undefined) return false;
    if (!(window.at(-1)!.isPart ? this.#fitsPart() : this.#isLightlyLoaded())) return false;
    if (window.reduce((sum, { request }) => sum + request.length, 0) > batchBytesMax) return false;
    if (!this.#writes) return true;
    return !cluster.isTimeStale && client.held === undefined;
  }

  #fitsPart(): boolean {
    const window = this.#window;
    if (!this.#writes && this.#readParts !== 'fit') return false;
    if (window.length >= (this.#writes ? partsInFlightMax : batchesInFlightMax)) return false;
    if (window.filter(({ hasClaims }) => hasClaims).length >= claimingPartsMax) return false;
    return window.reduce((sum, { calls }) => sum + calls.length, 0) < this.#callsMax;
  }

  #isLightlyLoaded(): boolean {
    return this.#window.length < batchesInFlightMax && this.#init.pending.count < busyCallsMin;
  }

  #attempt(batch: Batch): void {
    for (const call of batch.calls) call.maybeApplied = this.#writes;
    batch.sentMs = this.#init.client.clock.monotonicMs();
    batch.attempt = this.#exchange(batch);
    if (batch.isPart) this.#pipelineSoon();
  }

  async #exchange(batch: Batch): Promise<Outcome> {
    let outcome: Outcome;
    let isAnswered = false;
    try {
      const response = await this.#send(batch.request);
      isAnswered = true;
      outcome = decodeMessage(response, responseTo(batch));
      batch.isAnswered = true;
      if (!batch.isPipelined) return outcome;
      if (outcome.header.results?.length && !this.#isEarlyRead(batch)) return outcome;
    } catch (error) {
      batch.isUnsure ||=
        this.#writes && (isAnswered || !(error instanceof QuorateError) || mayBeApplied(error));
      outcome = { header: undefined, error };
    }
    const at = this.#window.indexOf(batch);
    if (at >= 0) this.#hasFailed = true;
    // This batch was not applied, so requeue its calls without waiting for the earlier batches.
    if (at > 0 && !batch.isUnsure) this.#takeBack(at);
    return outcome;
  }

  /**
   * Whether a batch of reads was answered before its predecessor. It is then repeated, because a
   * later read could otherwise return older data than an earlier one.
   */
  #isEarlyRead(batch: Batch): boolean {
    if (this.#writes) return false;
    return this.#window[this.#window.indexOf(batch) - 1]?.isAnswered === false;
  }

  /** Handles the failure of the oldest batch. Returns whether to back off. */
  #fail(batch: Batch, error: unknown): boolean {
    const { calls, isUnsure, isPipelined } = batch;
    const isRetryable = isTransient(error);
    if (!isUnsure) this.#takeBack(0);
    if (!isUnsure && isTooLarge(error) && calls.length > 1) this.#callsMax = calls.length >> 1;
    else if (batch.hasPacked && hasCode(error, 'malformed-message'))
      this.#stopPacking(batch, error);
    else if (isRetryable) this.#init.pending.lastFailure = error;
    // A pipelined batch may have been rejected for its predecessor, so it is sent again alone.
    else if (isUnsure || !isPipelined) this.#reject(batch, error);
    return isRetryable;
  }

  /** A recovery or restore has set the cluster back below the level. That is not the fault of the calls. */
  #stopPacking(batch: Batch, err: unknown): void {
    const { client, cluster } = this.#init;
    client.backend.logger.warn({ err }, 'the cluster rejected packed jobs; sending them singly');
    this.#plainUntilMs = client.clock.monotonicMs() + recheckMs;
    cluster.refreshFeatures();
    if (batch.isUnsure) this.#reject(batch, outcomeUnknown());
  }

  #reject(batch: Batch, error: unknown): void {
    this.#hasFailed = true;
    if (this.#window[0] === batch) this.#window.shift();
    for (const call of batch.calls) call.reject(error);
  }

  /** Returns the calls of the batches from `at` on to the queue. None of them can ever apply. */
  #takeBack(at: number): void {
    this.#hasFailed = true;
    const calls = this.#window.splice(at).flatMap(({ calls }) => calls);
    for (const call of calls) call.maybeApplied = false;
    this.#queue.putBack(calls);
  }

  #send(request: Uint8Array): Promise<Uint8Array> {
    const { backend, closed } = this.#init.client;
    return backend.native(request, { signal: closed, timeoutMs: attemptMsMax });
  }

  #needsPreparation(): boolean {
    const next = this.#queue.first;
    if (next === undefined) return false;
    return !this.#isSupported(next) || (this.#writes && this.#init.cluster.isTimeStale);
  }

  #isSupported({ feature }: StoreCall): boolean {
    return feature === undefined || this.#init.cluster.has(feature);
  }

  /** Updates what the next batch needs to know about the cluster. Returns false if that failed. */
  async #prepare(): Promise<boolean> {
    const { client, cluster, pending } = this.#init;
    const waiting = this.#queue.all();
    try {
      if (this.#writes && cluster.isTimeStale) await this.#refreshTime();
      if (waiting.every((call) => this.#isSupported(call))) return true;
      await cluster.check({ signal: client.closed, timeoutMs: attemptMsMax });
    } catch (error) {
      pending.lastFailure = error;
      if (!isTransient(error)) for (const call of waiting) call.reject(error);
      return false;
    }
    for (const call of waiting)
      if (!this.#isSupported(call)) call.reject(upgradeRequired(call.feature!));
    return true;
  }

  /**
   * A batch with an old `sinceMs` cannot be retried, because the record that deduplicates it might
   * have expired. So send an empty batch, which returns the current cluster time and also logs it
   * for the next leader.
   */
  async #refreshTime(): Promise<void> {
    const { header } = decodeMessage<Response>(await this.#send(this.#encodeCommands('', [])));
    if (header.finalized !== false) this.#init.cluster.sawTime(header.nowMs);
  }

  #encodeCommands(calls: string, blobs: readonly Uint8Array[]): Uint8Array {
    const sequence = numberJson(++this.#sequence);
    const sinceMs = numberJson(this.#init.cluster.nowMs);
    let head = `"client":"${this.#id}","sequence":${sequence},"sinceMs":${sinceMs}`;
    if (this.#window.length > 0) head += `,"unacknowledged":${this.#window.length}`;
    return encodeMessage(messageKinds.commands, `{${head},"calls":[${calls}]}`, blobs);
  }

  /** Moves the next calls from the queue into a new batch of the window. */
  #take(): Batch | undefined {
    const { client, cluster } = this.#init;
    // Use a quarter of the limit: JSON is measured in characters, which take up to three bytes.
    const sizeMax = Math.min(batchBytesMax, cluster.requestBytesMax / 4);
    const calls: StoreCall[] = [];
    const blobs: Uint8Array[] = [];
    const work = new BatchWork(this.#items);
    const drops = this.#backlog.dropper(this.#queue.waitingBytes);
    const mayPack = client.clock.monotonicMs() >= this.#plainUntilMs;
    const encoder = new CallEncoder(sizeMax, () => mayPack && cluster.has('packed-jobs'));
    while (calls.length < this.#callsMax && !work.isFull) {
      const call = this.#queue.first;
      if (call === undefined || !this.#isSupported(call)) break;
      if (drops(call)) continue;
      if (!tryAdding(encoder, call)) break;
      if (call.settled) continue;
      calls.push(call);
      for (const blob of call.blobs) blobs.push(blob);
      if (this.#writes) work.addWrite(call);
      else if (this.#readParts !== 'cut') work.addRead(call);
      this.#queue.shift();
    }
    if (this.#queue.first === undefined) this.#backlog.emptied();
    if (calls.length === 0) return undefined;
    const json = encoder.finish();
    const request = this.#writes
      ? this.#encodeCommands(json, blobs)
      : encodeMessage(messageKinds.queries, `{"calls":[${json}]}`);
    if (request.length <= cluster.requestBytesMax) {
      const isPipelined = this.#window.length > 0;
      const batch = {
        calls,
        request,
        isPipelined,
        isPart: work.isFull,
        hasPacked: encoder.hasPacked,
        hasClaims: work.hasClaims,
        hasEstimates: work.hasEstimates,
        isUnsure: false,
        isAnswered: false,
        sentMs: 0,
        attempt: undefined,
      };
      this.#window.push(batch);
      return batch;
    }
    // The rejected batch used up a sequence number, so stop pipelining until nothing is in flight.
    this.#hasFailed = true;
    for (const call of calls) call.reject(tooLarge(request.length, cluster.requestBytesMax));
    return undefined;
  }

  /** Handles the response to the oldest batch. */
  #settle(batch: Batch, { header, blobs }: Received): void {
    const { client, pending } = this.#init;
    const { calls } = batch;
    const { nowMs, results = [] } = header;
    if (results.length === 0 && batch.isUnsure) return this.#reject(batch, outcomeUnknown());
    pending.lastFailure = undefined;
    pending.answeredMs[this.#writes ? 'commands' : 'queries'] = client.clock.monotonicMs();
    this.#backlog.answered(calls, batch.sentMs);
    if (results.length < calls.length && this.#window.length > 1) this.#takeBack(1);
    this.#window.shift();
    for (const call of calls) call.maybeApplied = false;
    if (header.finalized === false) return this.#init.fallBack(calls);
    if (this.#writes) this.#init.cluster.sawTime(nowMs);
    // The calls that did not fit are encoded, logged and parsed again, so send few more than fit.
    const isCut = results.length > 0 && results.length < calls.length;
    this.#callsMax = Math.min(2 * (isCut ? results.length : this.#callsMax), batchCallsMax);
    if (batch.isPart) this.#readParts = isCut ? 'cut' : 'fit';
    if (batch.hasEstimates) this.#items.learn(calls, results);
    let blob = 0;
    for (let at = 0; at < results.length; at++) {
      const result = results[at]!;
      if (isWireError(result)) {
        calls[at]!.maybeApplied = result.maybeApplied === true;
        calls[at]!.reject(errorOf(result));
        continue;
      }
      const revision = result[1];
      if (revision > client.seenRevision) client.seenRevision = revision;
      const own = result[2] === 0 ? noBlobs : blobs.slice(blob, blob + result[2]);
      blob += result[2];
      calls[at]!.resolve({ value: result[0], revision: result[1], blobs: own, nowMs });
    }
    if (results.length < calls.length) this.#queue.putBack(calls.slice(results.length));
    else if (this.#window.length === 0 && this.#queue.first === undefined)
      this.#readParts = 'untried';
  }
}

function responseTo({ calls }: Batch): Shape<Response> {
  return (header): header is Response => {
    if (typeof header !== 'object' || header === null) return false;
    const { results = [] } = header as Response;
    return Array.isArray(results) && results.length <= calls.length && !results.includes(null);
  };
}

/** Returns false if the batch is full. A call that cannot be encoded is rejected. */
function tryAdding(encoder: CallEncoder, call: StoreCall): boolean {
  try {
    return encoder.add(call);
  } catch (error) {
    call.reject(error);
    return true;
  }
}

function outcomeUnknown(): QuorateError {
  const text =
    'the cluster no longer knows whether this write was applied: read the state before you retry';
  return new QuorateError('outcome-unknown', text);
}

function isTooLarge(error: unknown): boolean {
  return hasCode(error, 'request-too-large') || hasCode(error, 'message-too-large');
}

function upgradeRequired(behaviour: Behaviour): QuorateError {
  const release = releaseOf(behaviour);
  const text = `this call needs the cluster feature "${release}", which is not active: ${levelRemedy}`;
  return new QuorateError('native-store-required', text, { details: { feature: release } });
}
