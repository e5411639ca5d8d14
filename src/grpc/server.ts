/**
 * The gRPC server: dispatches each exchange to its method's handler. Filter out other requests with
 * {@link isGrpc}.
 *
 * Source: grpc/grpc, doc/PROTOCOL-HTTP2.md. Error messages match grpc-go, which etcd uses.
 */
import { assert } from '../base/assert.ts';
import { ChurnMap } from '../base/churn-map.ts';
import { MemoryBudget } from '../base/memory-budget.ts';
import type { Clock } from '../ports/clock.ts';
import type { Compression } from '../ports/compression.ts';
import type { HttpExchange, HttpHeaders } from '../ports/http.ts';
import { Deadlines } from './deadlines.ts';
import { encodeMessage, timeoutMs } from './metadata.ts';
import type { Method } from './method.ts';
import {
  type CallHost,
  type OpenCall,
  RpcCall,
  type ServerCall,
  type StreamHandler,
} from './server-call.ts';
import { type Status, statusFrom, statusOf } from './status.ts';

/** Handles a unary call. A thrown error becomes the call's status. */
export type UnaryHandler<Request, Response> = (
  request: Request,
  call: ServerCall<Response>,
) => Promise<Response>;

/** Handles a call that streams in one or both directions. */
export type StreamingHandler<Request, Response> = (
  call: ServerCall<Response>,
) => StreamHandler<Request>;

/** Options of {@link GrpcServer}. */
export interface GrpcServerOptions {
  readonly clock: Clock;
  readonly compression: Compression;
  /** The maximum request size, both compressed and decompressed. */
  readonly messageBytesMax: number;
  /** The budget for incomplete requests across all connections. Default 256 MiB. */
  readonly assemblyBytesMax?: number;
  /** The budget for large unsent responses across all connections. Default 1 GiB. */
  readonly unsentBytesMax?: number;
  /** Maps a handler's error to a status, unless the error carries one. */
  readonly statusOfError: (error: unknown) => Status;
  /** Called when a call ends, for metrics. */
  readonly ended?: (call: EndedCall) => void;
}

/** A summary of a finished call. */
export interface EndedCall {
  readonly path: string;
  readonly type: 'unary' | 'client_stream' | 'server_stream' | 'bidi_stream';
  readonly code: number;
  readonly tookMs: number;
}

const assemblyBytesMaxDefault = 256 * 1024 * 1024;
const unsentBytesMaxDefault = 1024 * 1024 * 1024;

type MethodInfo = Pick<Method<never, unknown>, 'path' | 'requestStream' | 'responseStream'>;

interface Route {
  readonly method: MethodInfo;
  readonly begin: (exchange: HttpExchange, encoding: string, deadlineMs?: number) => void;
}

/** Whether a request is gRPC: its content type is `application/grpc` or `…+proto`. */
export function isGrpc({ request }: HttpExchange): boolean {
  return request.version === 2 && isGrpcType(request.headers['content-type']);
}

function isGrpcType(type: HttpHeaders[string]): boolean {
  return typeof type === 'string' && /^application\/grpc(\+proto)?($|;)/.test(type);
}

/** Dispatches gRPC calls to registered handlers. */
export class GrpcServer {
  readonly #routes = new Map<string, Route>();
  readonly #services = new Set<string>();
  readonly #calls = new ChurnMap<number, OpenCall>();
  #nextCall = 0;
  readonly #deadlines: Deadlines;
  readonly #host: CallHost;
  /** The memory budget for incomplete requests. Other protocols may share it. */
  readonly unfinished: MemoryBudget;
  /** The memory budget for large unsent responses. */
  readonly unsent: MemoryBudget;
  /** Message bytes received and sent. */
  readonly traffic = { receivedBytes: 0, sentBytes: 0 };
  #draining: Status | undefined;

  constructor(options: GrpcServerOptions) {
    this.unfinished = new MemoryBudget(options.assemblyBytesMax ?? assemblyBytesMaxDefault);
    this.unsent = new MemoryBudget(options.unsentBytesMax ?? unsentBytesMaxDefault);
    const { clock, compression, messageBytesMax } = options;
    this.#deadlines = new Deadlines(clock);
    this.#host = {
      compression,
      messageBytesMax,
      after: (delayMs, callback) => this.#deadlines.after(delayMs, callback),
      statusOfError: (error) => statusFrom(error) ?? options.statusOfError(error),
      unfinished: this.unfinished,
      unsent: this.unsent,
      traffic: this.traffic,
      nowMs: () => clock.monotonicMs(),
      ended: (call, code) => {
        this.#calls.take(call.number);
        const { path, beganMs } = call;
        if (options.ended === undefined) return;
        const tookMs = clock.monotonicMs() - beganMs;
        options.ended({ path, code, tookMs, type: typeOf(this.#routes.get(path)!.method) });
      },
    };
  }

  /** The registered methods and their streaming modes. */
  get methods(): readonly Pick<EndedCall, 'path' | 'type'>[] {
    return Array.from(this.#routes, ([path, { method }]) => ({ path, type: typeOf(method) }));
  }

  /** The number of calls in flight. */
  get calls(): number {
    return this.#calls.size;
  }

  /** The number of calls in flight, by method path. */
  get callsByPath(): ReadonlyMap<string, number> {
    const calls = new Map<string, number>();
    for (const { path } of this.#calls.values()) calls.set(path, (calls.get(path) ?? 0) + 1);
    return calls;
  }

  /** Registers a unary method. */
  unary<Request, Response>(
    method: Method<Request, Response>,
    handler: UnaryHandler<Request, Response>,
  ): void {
    assert(!method.requestStream && !method.responseStream, () => `${method.path} streams`);
    this.#add(method, (call) => unaryCall(call, handler));
  }

  /** Registers a streaming method. Unless it is client-streaming, it gets exactly one request. */
  stream<Request, Response>(
    method: Method<Request, Response>,
    handler: StreamingHandler<Request, Response>,
  ): void {
    assert(
      method.requestStream || method.responseStream,
      () => `${method.path} is not a streaming method`,
    );
    this.#add(method, (call) => (method.requestStream ? handler(call) : single(call, handler)));
  }

  /** Handles a gRPC request. */
  handle(exchange: HttpExchange): void {
    const { request } = exchange;
    if (request.method !== 'POST') {
      return refuse(
        exchange,
        405,
        statusOf('internal', `gRPC requires POST, not ${request.method}`),
      );
    }
    const route = this.#routes.get(request.path);
    if (route === undefined) return refuse(exchange, 200, this.#unknown(request.path));
    if (this.#draining !== undefined) return refuse(exchange, 200, this.#draining);
    const { 'grpc-timeout': timeout, 'grpc-encoding': encoding } = request.headers;
    const deadlineMs = typeof timeout === 'string' ? timeoutMs(timeout) : undefined;
    if (timeout !== undefined && deadlineMs === undefined) {
      return refuse(exchange, 400, statusOf('internal', `malformed grpc-timeout: ${timeout}`));
    }
    const known = typeof encoding === 'string' && encoding !== '' ? encoding : 'identity';
    route.begin(exchange, known, deadlineMs);
  }

  /** Rejects new calls and ends streaming calls with this status. Unary calls run to completion. */
  drain(status: Status): void {
    this.#draining = status;
    this.#deadlines.setTimers();
    for (const call of this.#calls.values()) {
      const method = this.#routes.get(call.path)?.method;
      if (method?.requestStream || method?.responseStream) call.finish(status);
    }
  }

  #add<Request, Response>(
    method: Method<Request, Response>,
    start: (call: RpcCall<Request, Response>) => StreamHandler<Request>,
  ): void {
    assert(!this.#routes.has(method.path), () => `${method.path} is already registered`);
    const begin: Route['begin'] = (exchange, encoding, deadlineMs) => {
      const call = new RpcCall(exchange, method, {
        host: this.#host,
        encoding,
        number: this.#nextCall++,
      });
      this.#calls.set(call.number, call);
      call.start(start(call), deadlineMs);
    };
    this.#routes.set(method.path, { method, begin });
    this.#services.add(method.path.split('/')[1]!);
  }

  #unknown(path: string): Status {
    const [, service, name, more] = path.split('/');
    if (service === undefined || name === undefined || more !== undefined) {
      return statusOf('unimplemented', `malformed method name: "${path}"`);
    }
    return this.#services.has(service)
      ? statusOf('unimplemented', `unknown method ${name} for service ${service}`)
      : statusOf('unimplemented', `unknown service ${service}`);
  }
}

function typeOf({ requestStream, responseStream }: MethodInfo): EndedCall['type'] {
  if (requestStream) return responseStream ? 'bidi_stream' : 'client_stream';
  return responseStream ? 'server_stream' : 'unary';
}

/** Rejects a request before a call is created for it. */
function refuse(exchange: HttpExchange, http: number, status: Status): void {
  exchange.subscribe({ received: () => {}, ended: () => {}, closed: () => {} });
  exchange.respondOnly(http, {
    'content-type': 'application/grpc',
    'grpc-status': String(status.code),
    'grpc-message': encodeMessage(status.message),
  });
}

function unaryCall<Request, Response>(
  call: RpcCall<Request, Response>,
  handler: UnaryHandler<Request, Response>,
): StreamHandler<Request> {
  return new UnaryCall(call, handler);
}

/** Handles one unary call. A class is cheaper than closures to allocate for every call. */
class UnaryCall<Request, Response> implements StreamHandler<Request> {
  readonly #call: RpcCall<Request, Response>;
  readonly #handler: UnaryHandler<Request, Response>;
  #taken = false;
  #request: Request | undefined;

  constructor(call: RpcCall<Request, Response>, handler: UnaryHandler<Request, Response>) {
    this.#call = call;
    this.#handler = handler;
  }

  received(request: Request): void {
    if (this.#taken) return this.#call.finish(moreThanOne);
    this.#taken = true;
    this.#request = request;
  }

  /** The request stream has ended. */
  ended(): void {
    if (!this.#taken) return this.#call.finish(noRequest);
    const call = this.#call;
    this.#handler(this.#request as Request, call).then(
      (response) => call.settle(response),
      (error) => call.fail(error),
    );
  }
}

const moreThanOne = statusOf('internal', 'cardinality violation: more than one request');
const noRequest = statusOf('internal', 'cardinality violation: no request');

/** Wraps a server-streaming handler, which takes a single request. */
function single<Request, Response>(
  call: RpcCall<Request, Response>,
  handler: StreamingHandler<Request, Response>,
): StreamHandler<Request> {
  let inner: StreamHandler<Request> | undefined;
  const outer = one(call, (request) => {
    inner = handler(call);
    inner.received(request);
    inner.ended();
  });
  return {
    ...outer,
    drained: () => inner?.drained?.(),
    over: () => inner?.over?.(),
  };
}

/** Requires exactly one request, and delivers it when the request stream ends. */
function one<Request, Response>(
  call: RpcCall<Request, Response>,
  take: (request: Request) => void,
): StreamHandler<Request> {
  let taken: { readonly request: Request } | undefined;
  return {
    received(request) {
      if (taken === undefined) taken = { request };
      else call.finish(moreThanOne);
    },
    ended() {
      if (taken !== undefined) take(taken.request);
      else call.finish(noRequest);
    },
  };
}
