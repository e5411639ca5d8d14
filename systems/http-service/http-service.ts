/**
 * The HTTP server shared by kv-rest and counters. It rejects cross-site browser requests, parses
 * size-limited bodies as JSON regardless of content type, maps errors to status codes, and drains
 * in-flight requests on shutdown.
 */
import { once } from 'node:events';
import http from 'node:http';
import { QuorateError, Refusal } from 'quorate';

/** How long shutdown waits for in-flight requests. */
const drainMsMax = 3000;
const connectionsMax = 10_000;

/** A response. A string body is sent as text, any other as JSON, and `undefined` as empty. */
export interface Reply {
  readonly status: number;
  readonly body?: unknown;
}

/** Rejects a request with the given HTTP status. */
export class HttpError extends Error {
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

export interface HttpServiceInit {
  readonly host: string;
  readonly port: number;
  readonly bodyBytesMax: number;
  /** A replacement JSON codec, for services that must preserve 64-bit integers. */
  readonly json?: { parse(text: string): unknown; stringify(value: unknown): string | undefined };
  handle(request: HttpRequest): Promise<Reply>;
  /** Builds the body of an error response. */
  errorBody(message: string): unknown;
}

/** An incoming request. */
export class HttpRequest {
  readonly method: string;
  /** URL-decoded, without the leading slash. */
  readonly path: string;
  readonly headers: http.IncomingHttpHeaders;
  readonly #request: http.IncomingMessage;
  readonly #init: HttpServiceInit;

  constructor(request: http.IncomingMessage, init: HttpServiceInit) {
    const { method = 'GET', url = '/', headers } = request;
    this.method = method;
    this.headers = headers;
    this.#request = request;
    this.#init = init;
    try {
      this.path = decodeURIComponent(url.replace(/[?#].*$/s, '').replace(/^\//, ''));
    } catch {
      throw new HttpError(400, 'the path is not well encoded');
    }
  }

  /** Parses the body as a JSON object. Ignores the content type: curl defaults to form data. */
  async json(): Promise<Readonly<Record<string, unknown>>> {
    const { bodyBytesMax, json = JSON } = this.#init;
    const chunks: Buffer[] = [];
    let bytes = 0;
    // Consume an oversized body too, or the client may never read the error response.
    for await (const chunk of this.#request as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes <= bodyBytesMax) chunks.push(chunk);
      else chunks.length = 0;
    }
    if (bytes > bodyBytesMax) throw new HttpError(413, `a body has at most ${bodyBytesMax} bytes`);
    try {
      const body: unknown = json.parse(Buffer.concat(chunks).toString());
      if (typeof body === 'object' && body !== null) return { ...body };
    } catch {}
    throw new HttpError(400, 'the body is not a JSON object');
  }
}

export class HttpService {
  readonly #init: HttpServiceInit;
  readonly #server: http.Server;

  constructor(init: HttpServiceInit) {
    this.#init = init;
    this.#server = http.createServer((request, response) => void this.#serve(request, response));
    this.#server.maxConnections = connectionsMax;
  }

  /** Resolves once clients can connect, and rejects if the address cannot be bound. */
  async listen(): Promise<void> {
    this.#server.listen(this.#init.port, this.#init.host);
    await once(this.#server, 'listening');
  }

  /** Stops accepting connections and waits up to `drainMsMax` for in-flight requests. */
  async drain(): Promise<void> {
    const drained = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeIdleConnections();
    const timeout = new Promise((resolve) => setTimeout(resolve, drainMsMax).unref());
    await Promise.race([drained, timeout]);
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const { status, body } = await this.#handle(request).catch((error: Error) => ({
      status: statusOf(error),
      body: this.#init.errorBody(error.message),
    }));
    const isText = body === undefined || typeof body === 'string';
    const text = isText ? (body ?? '') : `${(this.#init.json ?? JSON).stringify(body)}\n`;
    if (status !== 204) {
      const type = isText ? 'text/plain; charset=utf-8' : 'application/json';
      response.setHeader('content-type', type);
      response.setHeader('content-length', Buffer.byteLength(text));
    }
    response.writeHead(status).end(text);
  }

  async #handle(request: http.IncomingMessage): Promise<Reply> {
    if (isCrossSite(request.headers, this.#init.host)) {
      throw new HttpError(403, 'this host or origin is not allowed');
    }
    return this.#init.handle(new HttpRequest(request, this.#init));
  }
}

function isCrossSite(headers: http.IncomingHttpHeaders, listenHost: string): boolean {
  const { host = '', origin, 'sec-fetch-site': site } = headers;
  const name = host.replace(/:\d*$/, '').replace(/^\[|\]$/g, '');
  // Accept any host name on a wildcard address, since we cannot know which ones clients use.
  const known =
    ['localhost', '127.0.0.1', '::1', listenHost].includes(name) || isWildcardHost(listenHost);
  return !known || (origin !== undefined && origin !== `http://${host}`) || site === 'cross-site';
}

function isWildcardHost(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

function statusOf(error: Error): number {
  if (error instanceof HttpError) return error.status;
  if (error instanceof Refusal) return 400;
  if (!(error instanceof QuorateError)) return 500;
  if (error.code === 'invalid-input') return 400;
  if (error.code === 'unknown-member') return 404;
  if (error.code === 'unsafe-change' || error.code === 'session-expired') return 409;
  return error.retryable || error.code === 'closing' ? 503 : 500;
}
