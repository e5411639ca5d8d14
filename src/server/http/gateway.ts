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
  #asked = false;
  #responded = false;
  over = false;

  constructor(exchange: HttpExchange, served: ServedMethod, host: CallContext) {
    this.#exchange = exchange;
    this.#served = served;
    this.#host = host;
    this.path = `/${served.description.parent.typeName}/${served.description.name}`;
    this.metadata = host.metadata;
    this.remote = exchange.remote;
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
      if (!this.over) this.#handler?.drained?.();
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
      received: (bytes) => {
        if (!this.over) this.#body.add(bytes);
      },
      ended: () => this.#take(),
      messageBuffered: (bytes) => {
        if (!this.over) this.#body.reserve(bytes);
        return !this.over;
      },
      messageEnded: () => this.#take(),
      drained: () => this.#outflow.exchangeDrained(),
      closed: () => {
        this.#outflow.close();
        this.#host.unsent.release(this);
        this.#close();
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
    return this.#outflow.write(jsonOf(description.output, response, around));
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
    this.#close();
  }

  pause(): void {
    if (this.#host.isSocket) this.#exchange.pause();
  }

  resume(): void {
    if (this.#host.isSocket) this.#exchange.resume();
  }

  #take(): void {
    const served = this.#served;
    const { methodKind } = served.description;
    const takesOne = methodKind === 'unary' || methodKind === 'server_streaming';
    if (this.over || (takesOne && this.#asked)) return this.#body.drop();
    this.#asked = true;
    let requests: AnyMessage[];
    try {
      requests = this.#requests();
    } catch (error) {
      const reason = error instanceof QuorateError ? error.message : String(error);
      return this.finish(statusOf('invalid-argument', reason));
    }
    if (served.kind === 'unary') {
      served.handler(requests[0]!, this).then(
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
      for (const request of requests) this.#handler.received(request);
      // The end of the body ends a keep-alive's request stream, but a watch keeps streaming.
      const isOver = !this.#host.isSocket && this.path.endsWith('/LeaseKeepAlive');
      if (takesOne || isOver) this.#handler.ended();
    } catch (error) {
      this.finish(this.#host.statusOfError(error));
    }
  }

  /** Parses one request, or one per line for a client-streaming method. */
  #requests(): AnyMessage[] {
    const text = this.#body.text();
    const { input, methodKind } = this.#served.description;
    if (methodKind !== 'bidi_streaming') return [messageFromText(input, text)];
    const lines = text.split('\n').filter((line) => line.trim() !== '');
    try {
      return lines.map((line) => messageFromText(input, line));
    } catch (error) {
      if (lines.length < 2) throw error;
      // The text is not one request per line, so parse it as a single request that spans several
      // lines.
      return [messageFromText(input, text)];
    }
  }

  #close(): void {
    if (this.over) return;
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
