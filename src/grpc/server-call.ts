/**
 * One server-side call, from request headers to status.
 *
 * Invariants: exactly one status is sent unless the exchange is aborted, and nothing follows it.
 * The handler's `over` callback runs exactly once, as its last event. A call that fails before its
 * first message gets a trailers-only response.
 */
import { CancelController, type CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { BudgetHolder, MemoryBudget } from '../base/memory-budget.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { ExchangeEvents, HttpExchange } from '../ports/http.ts';
import type { Address, PeerCertificate } from '../ports/streams.ts';
import { frame, frameInPlace, wholeMessage } from './frame.ts';
import { IncomingMessages, type IncomingOptions } from './incoming.ts';
import {
  encodeMessage,
  type Metadata,
  metadataFromHeaders,
  metadataToHeaders,
} from './metadata.ts';
import type { Method } from './method.ts';
import { okStatus, type Status, statusCodes, statusOf } from './status.ts';

/** The handler's view of a call. */
export interface ServerCall<Response = unknown> {
  readonly path: string;
  readonly metadata: Metadata;
  readonly remote: Address;
  readonly certificate: PeerCertificate | null;
  /** Fires when the call is cancelled, exceeds its deadline, or ends. */
  readonly signal: CancelSignal;
  /** Whether the call has ended. */
  readonly over: boolean;
  /** Response bytes that are queued because the client is reading slowly. */
  readonly bufferedBytes: number;
  /** Sends a stream response. Returns false if the caller should wait for `drained`. */
  send(response: Response): boolean;
  /** Ends the call. Repeats are ignored, because several events can race to end it. */
  finish(status?: Status): void;
  /** Pauses and resumes delivery to `received`. */
  pause(): void;
  resume(): void;
}

/** The handler's callbacks for a streaming call. */
export interface StreamHandler<Request> {
  received(request: Request): void;
  /** The client has half-closed: it sends no more requests, but still reads responses. */
  ended(): void;
  drained?(): void;
  /** The call has ended, for any reason. */
  over?(): void;
}

/** State shared by all calls of a server. */
export interface CallHost extends Pick<IncomingOptions, 'compression' | 'messageBytesMax'> {
  after(delayMs: number, callback: () => void): Cancel;
  nowMs(): number;
  statusOfError(error: unknown): Status;
  /** The memory budget for incomplete requests. */
  readonly unfinished: MemoryBudget;
  /** The memory budget for large unsent responses. */
  readonly unsent: MemoryBudget;
  /** Traffic counters. */
  readonly traffic: { receivedBytes: number; sentBytes: number };
  /** Reports a call's final status code, which is `cancelled` if the client aborted it. */
  ended(call: OpenCall, code: number): void;
}

/** A call, regardless of its request and response types. */
export type OpenCall = Pick<RpcCall<never, never>, 'number' | 'path' | 'beganMs' | 'finish'>;

const answerHeaders = {
  'content-type': 'application/grpc',
  'grpc-accept-encoding': 'identity,gzip',
} as const;

const okTrailers = { 'grpc-status': String(statusCodes.ok) } as const;

function trailersOf(status: Status): Record<string, string> {
  return {
    ...(status.metadata === undefined ? {} : metadataToHeaders(status.metadata)),
    'grpc-status': String(status.code),
    ...(status.message === '' ? {} : { 'grpc-message': encodeMessage(status.message) }),
  };
}

/**
 * Smaller responses are not charged to the memory budget: the limit on concurrent calls bounds
 * them.
 */
const largeAnswerBytes = 1024 * 1024;
/** The largest message that gRPC implementations accept. */
const answerBytesMax = 2 ** 31 - 1;

const callHasEnded = new QuorateError('aborted', 'the call has ended');

export class RpcCall<Request, Response>
  implements ServerCall<Response>, ExchangeEvents, BudgetHolder
{
  /** The call's sequence number within its server. */
  readonly number: number;
  readonly metadata: Metadata;
  /** The start time, on the monotonic clock. */
  readonly beganMs: number;
  readonly #method: Method<Request, Response>;
  readonly #exchange: HttpExchange;
  readonly #host: CallHost;
  readonly #encoding: string;
  /** Reassembles messages. Created lazily, for input that is not one complete message per chunk. */
  #incoming: IncomingMessages | undefined;
  #handler: StreamHandler<Request> | undefined;
  #signal: CancelController | undefined;
  #cancelTimer: Cancel | undefined;
  #responded = false;
  /** Whether this call has a response in the budget for large responses. */
  #isLarge = false;
  /**
   * The code to report when the exchange closes, which can happen while the status is being sent.
   */
  #code: number = statusCodes.cancelled;
  #abort = true;
  over = false;

  constructor(
    exchange: HttpExchange,
    method: Method<Request, Response>,
    init: { readonly host: CallHost; readonly encoding: string; readonly number: number },
  ) {
    const { host, encoding } = init;
    this.number = init.number;
    this.#exchange = exchange;
    this.#method = method;
    this.#host = host;
    this.#encoding = encoding;
    this.beganMs = host.nowMs();
    this.metadata = metadataFromHeaders(exchange.request.headers);
  }

  get path(): string {
    return this.#method.path;
  }

  get remote(): Address {
    return this.#exchange.remote;
  }

  get certificate(): PeerCertificate | null {
    return this.#exchange.certificate;
  }

  get bufferedBytes(): number {
    return this.over ? 0 : this.#exchange.bufferedBytes;
  }

  get signal(): CancelSignal {
    this.#signal ??= new CancelController();
    if (this.over) this.#signal.fire(callHasEnded);
    return this.#signal;
  }

  /** Starts delivering the call's events to the handler. */
  start(handler: StreamHandler<Request>, deadlineMs: number | undefined): void {
    this.#handler = handler;
    this.#exchange.subscribe(this);
    if (deadlineMs === undefined) return;
    this.#cancelTimer = this.#host.after(deadlineMs, () => {
      this.finish(statusOf('deadline-exceeded', 'context deadline exceeded'));
    });
  }

  // The methods below implement ExchangeEvents.

  received(bytes: Uint8Array): void {
    if (this.over) return;
    this.#host.traffic.receivedBytes += bytes.length;
    // Fast path: most requests are one message in one chunk, and need no reassembly.
    if (this.#incoming === undefined) {
      const whole = wholeMessage(bytes, this.#host.messageBytesMax);
      if (whole !== undefined) return this.#received(whole);
      this.#incoming = this.#assembly();
    }
    this.#incoming.push(bytes);
    if (!this.over) this.#host.unfinished.hold(this, this.#incoming.heldBytes);
  }

  ended(): void {
    if (this.over) return;
    if (this.#incoming !== undefined) this.#incoming.end();
    else this.#lastReceived();
  }

  drained(): void {
    if (this.#isLarge) this.#host.unsent.release(this);
    this.#isLarge = false;
    if (!this.over) this.#handler?.drained?.();
  }

  closed(): void {
    if (this.#isLarge) this.#host.unsent.release(this);
    this.#close();
  }

  /** The call's partial request or unsent response was evicted from its memory budget. */
  onEvicted(): void {
    if (this.#isLarge) this.#exchange.reset('calm');
    else
      this.finish(
        statusOf('resource-exhausted', "incomplete requests exceed the server's memory limit"),
      );
  }

  send(response: Response): boolean {
    if (this.over) return false;
    const codec = this.#method.response;
    let bytes: Uint8Array;
    try {
      bytes = codec.encode(response);
    } catch (error) {
      this.fail(error);
      return false;
    }
    if (bytes.length >= largeAnswerBytes && !this.#holdLarge(bytes)) return false;
    this.#host.traffic.sentBytes += bytes.length;
    this.#respond();
    return this.#exchange.write(codec.reservesPrefix === true ? frameInPlace(bytes) : frame(bytes));
  }

  /** Adds a large response to the budget. Returns false if it cannot be sent. */
  #holdLarge({ length }: Uint8Array): boolean {
    if (length > answerBytesMax) {
      const text = `grpc: trying to send message larger than max (${length} vs. ${answerBytesMax})`;
      this.finish(statusOf('resource-exhausted', text));
      return false;
    }
    this.#isLarge = true;
    this.#host.unsent.hold(this, length);
    return !this.over;
  }

  finish(status: Status = okStatus): void {
    if (!this.over) this.#finish(status, true);
  }

  /**
   * Sends a unary call's response and status. The handler has returned, so its signal is not
   * aborted.
   */
  settle(response: Response): void {
    this.send(response);
    if (!this.over) this.#finish(okStatus, false);
  }

  #finish(status: Status, abort: boolean): void {
    const trailers = status === okStatus ? okTrailers : trailersOf(status);
    this.#code = status.code;
    this.#abort = abort;
    if (this.#responded) this.#exchange.end(trailers);
    else if (status.code === statusCodes.ok) {
      this.#respond();
      this.#exchange.end(trailers);
    } else {
      this.#exchange.respondOnly(200, { ...answerHeaders, ...trailers });
    }
    this.#close();
  }

  /** Ends the call with the status that corresponds to the error. */
  fail(error: unknown): void {
    if (!this.over) this.#finish(this.#host.statusOfError(error), false);
  }

  pause(): void {
    if (!this.over) this.#exchange.pause();
  }

  resume(): void {
    if (!this.over) this.#exchange.resume();
  }

  #respond(): void {
    if (this.#responded) return;
    this.#responded = true;
    this.#exchange.respond(200, answerHeaders);
  }

  #assembly(): IncomingMessages {
    const { compression, messageBytesMax } = this.#host;
    return new IncomingMessages(
      { compression, messageBytesMax, encoding: this.#encoding, source: this.#exchange },
      {
        message: (bytes) => this.#received(bytes),
        ended: () => this.#lastReceived(),
        failed: (status) => this.finish(status),
      },
    );
  }

  #received(bytes: Uint8Array): void {
    let request: Request;
    try {
      request = this.#method.request.decode(bytes);
    } catch (error) {
      const reason = (error as Error).message;
      return this.finish(statusOf('internal', `grpc: error unmarshalling request: ${reason}`));
    }
    // An error thrown by a handler ends only its own call.
    try {
      this.#handler?.received(request);
    } catch (error) {
      this.fail(error);
    }
  }

  #lastReceived(): void {
    try {
      this.#handler?.ended();
    } catch (error) {
      this.fail(error);
    }
  }

  #close(): void {
    if (this.over) return;
    this.over = true;
    this.#cancelTimer?.();
    if (this.#incoming !== undefined) {
      this.#incoming.stop();
      this.#host.unfinished.release(this);
    }
    if (this.#abort) this.#signal?.fire(callHasEnded);
    this.#host.ended(this, this.#code);
    this.#handler?.over?.();
  }
}
