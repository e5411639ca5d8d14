/**
 * The JSON gateway, which exposes service methods over POST. Streams send one `{"result":{…}}` line
 * per response. Errors have a matching HTTP status and a body compatible with both of etcd's
 * historical formats; see {@link refusalText}.
 *
 * Source: grpc-gateway's mapping of statuses (runtime/errors.go), which etcd uses.
 */
import type { DescMessage, MessageShape } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import type { BudgetHolder, MemoryBudget } from '../../base/memory-budget.ts';
import { largeBytesOf } from '../../etcd/convert/encode.ts';
import type { Metadata } from '../../grpc/metadata.ts';
import type { ServerCall, StreamHandler } from '../../grpc/server-call.ts';
import { okStatus, type Status, statusCodes, statusOf } from '../../grpc/status.ts';
import type { Clock } from '../../ports/clock.ts';
import type { HttpExchange, HttpHeaders } from '../../ports/http.ts';
import type { Address } from '../../ports/streams.ts';
import type { ServedMethod } from '../services/registry.ts';
import { jsonOf } from './json-answer.ts';
import { messageFromText } from './json-request.ts';
import { JsonSplitter } from './json-splitter.ts';
import { Outflow } from './outflow.ts';
import { RequestBody } from './request-body.ts';

type AnyMessage = MessageShape<DescMessage>;

/** State shared by all gateway calls. */
export interface GatewayHost {
  /** The maximum size of a request body. */
  readonly bodyBytesMax: number;
  readonly statusOfError: (error: unknown) => Status;
  readonly clock: Pick<Clock, 'after' | 'endOfTurn'>;
  /** The memory budget for incomplete request bodies, across all connections. */
  readonly unfinished: MemoryBudget;
  /** The memory budget for large unsent responses. */
  readonly unsent: MemoryBudget;
  /** Counts a call, and returns a function to call with its status code when it ends. */
  readonly began: (path: string) => (code: number) => void;
}

const httpStatuses: Readonly<Record<number, number>> = {
  [statusCodes.ok]: 200,
  [statusCodes.cancelled]: 499,
  [statusCodes.unknown]: 500,
  [statusCodes['invalid-argument']]: 400,
  [statusCodes['deadline-exceeded']]: 504,
  [statusCodes['not-found']]: 404,
  [statusCodes['already-exists']]: 409,
  [statusCodes['permission-denied']]: 403,
  [statusCodes['resource-exhausted']]: 429,
  [statusCodes['failed-precondition']]: 400,
  [statusCodes.aborted]: 409,
  [statusCodes['out-of-range']]: 400,
  [statusCodes.unimplemented]: 501,
  [statusCodes.internal]: 500,
  [statusCodes.unavailable]: 503,
  [statusCodes['data-loss']]: 500,
  [statusCodes.unauthenticated]: 401,
};

const json = { 'content-type': 'application/json', 'x-content-type-options': 'nosniff' } as const;
const encoder = new TextEncoder();

/** Handles an HTTP request by calling a service method. */
export function answerByGateway(
  exchange: HttpExchange,
  served: ServedMethod,
  host: GatewayHost,
): void {
  const { headers } = exchange.request;
  // Browsers cannot set WebSocket headers, so they send the token as a subprotocol: `Bearer,
  // TOKEN`.
  const offered = /^Bearer\s*,\s*(.+)$/.exec(String(headers['sec-websocket-protocol'] ?? ''));
  const metadata = metadataOf(headers);
  if (offered !== null) metadata.authorization = `Bearer ${offered[1]}`;
  const socket = exchange.openSocket?.(offered === null ? undefined : 'Bearer');
  const fields = { ...host, metadata, isSocket: socket !== undefined };
  new GatewayCall(socket ?? exchange, served, fields).start();
}

/** Converts HTTP headers to call metadata. Custom metadata uses the `Grpc-Metadata-` prefix. */
function metadataOf(headers: HttpHeaders): Record<string, string> {
  const metadata: Record<string, string> = Object.create(null);
  const { authorization, token } = headers;
  if (typeof authorization === 'string') metadata.authorization = authorization;
  if (typeof token === 'string') metadata.token = token;
  for (const [name, value] of Object.entries(headers)) {
    if (!name.startsWith('grpc-metadata-') || typeof value !== 'string') continue;
    const inner = name.slice('grpc-metadata-'.length);
    if (!inner.endsWith('-bin')) metadata[inner] = value;
  }
  return metadata;
}

/** The context of one gateway call. */
interface CallContext extends GatewayHost {
  readonly metadata: Metadata;
  /** Whether requests arrive as WebSocket messages. */
  readonly isSocket: boolean;
}

class GatewayCall implements ServerCall<AnyMessage>, BudgetHolder {
  readonly path: string;
  readonly metadata: Metadata;
  readonly remote: Address;
  /** The gateway never authenticates users by client certificate. */
  readonly certificate = null;
  readonly #exchange: HttpExchange;
  readonly #served: ServedMethod;
  readonly #host: CallContext;
  readonly #headers: HttpHeaders;
  readonly #controller = new AbortController();
  #handler: StreamHandler<AnyMessage> | undefined;
  readonly #body: RequestBody;
  readonly #outflow: Outflow;
  /** Present if the method takes a stream of requests. */
  readonly #splitter: JsonSplitter | undefined;
  /** Present once a request has reached the method. */
  #ended: ((code: number) => void) | undefined;
  #responded = false;
  #isHandlerBusy = false;
  over = false;

  constructor(exchange: HttpExchange, served: ServedMethod, host: CallContext) {
    this.#exchange = exchange;
    this.#served = served;
    this.#host = host;
    this.path = `/${served.description.parent.typeName}/${served.description.name}`;
    this.metadata = host.metadata;
    this.remote = exchange.remote;
    if (served.description.methodKind === 'bidi_streaming') this.#splitter = new JsonSplitter();
    const { origin } = exchange.request.headers;
    this.#headers = {
      ...json,
      // Otherwise proxies such as nginx would buffer streamed responses.
      ...(served.kind === 'stream' ? { 'x-accel-buffering': 'no' } : {}),
      // Disallowed origins were rejected earlier.
      ...(origin === undefined ? {} : { 'access-control-allow-origin': origin, vary: 'origin' }),
    };
    this.#body = new RequestBody({
      bytesMax: host.bodyBytesMax,
      budget: host.unfinished,
      refuse: (why) => this.finish(statusOf('resource-exhausted', why)),
    });
    this.#outflow = new Outflow(exchange, host.clock, () => {
      if (this.over) return;
      if (this.#splitter !== undefined && !this.#isHandlerBusy) exchange.resume();
      this.#handler?.drained?.();
    });
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  get bufferedBytes(): number {
    return this.#exchange.bufferedBytes;
  }

  start(): void {
    this.#exchange.subscribe({
      received: (bytes) => this.#receive(bytes),
      ended: () => {
        this.#take();
        // The end of the body ends a keep-alive's request stream, but a watch keeps streaming.
        const endsRequests = !this.#host.isSocket && this.path.endsWith('/LeaseKeepAlive');
        if (endsRequests && !this.over) this.#handler?.ended();
      },
      messageBuffered: (bytes) => {
        if (!this.over) this.#body.reserve(bytes);
        return !this.over;
      },
      messageEnded: () => this.#take(),
      drained: () => this.#outflow.exchangeDrained(),
      closed: () => {
        this.#outflow.close();
        this.#host.unsent.release(this);
        this.#close(statusCodes.cancelled);
      },
    });
  }

  /** The budget for large responses is exceeded, and this one has been stalled longest. */
  onEvicted(): void {
    this.#exchange.reset('calm');
  }

  send(response: AnyMessage): boolean {
    if (this.over) return false;
    const { kind, description } = this.#served;
    this.#respond();
    this.#host.unsent.hold(this, largeBytesOf(response));
    const around = kind === 'unary' ? {} : { before: '{"result":', behind: '}\n' };
    const isFlowing = this.#outflow.write(jsonOf(description.output, response, around));
    // Take no more requests from a client that does not read the responses.
    if (!isFlowing && this.#splitter !== undefined && !this.#host.isSocket) this.#exchange.pause();
    return isFlowing;
  }

  #respond(status = 200): void {
    if (!this.#responded) this.#exchange.respond(status, this.#headers);
    this.#responded = true;
  }

  finish(status: Status = okStatus): void {
    if (this.over) return;
    if (status.code !== statusCodes.ok) {
      const text = this.#responded ? lastLine(status) : refusalText(status);
      this.#respond(httpStatuses[status.code] ?? 500);
      this.#outflow.write([encoder.encode(text)]);
    }
    if (this.#responded) this.#outflow.end();
    else this.#exchange.respondOnly(200, this.#headers);
    this.#close(status.code);
  }

  pause(): void {
    this.#isHandlerBusy = true;
    this.#exchange.pause();
  }

  resume(): void {
    this.#isHandlerBusy = false;
    this.#exchange.resume();
  }

  #receive(bytes: Uint8Array): void {
    for (let from = 0; from < bytes.length && !this.over;) {
      const end = this.#splitter?.end(bytes, from) ?? -1;
      if (end < 0) return this.#body.add(bytes.subarray(from));
      this.#body.add(bytes.subarray(from, end));
      if (this.#ended === undefined) this.#exchange.keepOpen?.();
      this.#take();
      from = end;
    }
  }

  /** Passes the buffered request to the method. */
  #take(): void {
    const served = this.#served;
    const takesOne = this.#splitter === undefined;
    if (this.over || (takesOne && this.#ended !== undefined)) return this.#body.drop();
    let request: AnyMessage | undefined;
    try {
      const text = this.#body.text();
      if (takesOne || text.trim() !== '') request = messageFromText(served.description.input, text);
    } catch (error) {
      const reason = error instanceof QuorateError ? error.message : String(error);
      return this.finish(statusOf('invalid-argument', reason));
    }
    this.#ended ??= this.#host.began(this.path);
    if (served.kind === 'unary') {
      served.handler(request!, this).then(
        (response) => {
          this.send(response);
          this.finish();
        },
        (error) => this.finish(this.#host.statusOfError(error)),
      );
      return;
    }
    try {
      this.#handler ??= served.handler(this);
      if (request !== undefined) this.#handler.received(request);
      if (takesOne) this.#handler.ended();
    } catch (error) {
      this.finish(this.#host.statusOfError(error));
    }
  }

  #close(code: number): void {
    if (this.over) return;
    this.#ended?.(code);
    this.over = true;
    this.#body.drop();
    this.#controller.abort();
    this.#handler?.over?.();
  }
}

/** An error body: `code` and `message`, plus `error` for clients of etcd before 3.6. */
export function refusalText({ code, message }: Status): string {
  return JSON.stringify({ error: message, code, message });
}

/** The last line of a stream that fails midway. `grpc_code` and `http_code` are legacy names. */
function lastLine({ code, message }: Status): string {
  const older = { grpc_code: code, http_code: httpStatuses[code] ?? 500 };
  return `${JSON.stringify({ error: { ...older, code, message } })}\n`;
}
