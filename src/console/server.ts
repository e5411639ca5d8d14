/** Serves the web console's files and API under any path that ends in a slash, to authorized requests. */
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import type { Clock } from '../ports/clock.ts';
import type { PageFile, ReadConsolePage } from '../ports/console-page.ts';
import type { HttpExchange, HttpHeaders } from '../ports/http.ts';
import { sleep } from '../ports/sleep.ts';
import { PageRequest, respondJson, respondText } from './exchange.ts';
import { Fields } from './fields.ts';
import { type HostNames, rejectionOf } from './guards.ts';
import type { Failure, Rights } from './protocol.ts';
import { Conflict } from './stamps.ts';

export interface ServerOptions {
  readonly clock: Clock;
  readonly readPage: ReadConsolePage;
  /** Allowed host names besides localhost and IP addresses; `*` allows all. */
  readonly hostNames: HostNames;
  /** Returns a request's access level. The store's own permissions apply in addition. */
  readonly authorize: (exchange: HttpExchange) => Rights | Promise<Rights>;
}

/** A request to `api/NAME` that has at least read access. */
export interface ApiCall {
  readonly request: PageRequest;
  readonly name: string;
  readonly fields: Fields;
  readonly rights: Rights;
}

/** The Content Security Policy: only same-origin scripts, styles, images and requests. */
const pagePolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
  "trusted-types 'none'",
].join('; ');

/**
 * Maps paths to HTML files: the console, and the cluster simulation (the lab), which is a single
 * file.
 */
const pages: ReadonlyMap<string, string> = new Map([
  ['', 'index.html'],
  ['lab', 'lab.html'],
]);

/**
 * A browser has about six connections to a host, for all of its tabs. Reads hang while the store does,
 * so only a few may, and the others are soon rejected. The application's own requests then get through.
 */
export const readsAtOnceMax = 3;
const readWaitMsMax = 1_000;
const readRetryMs = 10;

export abstract class ConsoleServer {
  readonly #options: ServerOptions;
  #reads = 0;
  #isClosed = false;

  constructor(options: ServerOptions) {
    this.#options = options;
  }

  /** Returns the result of a call, unless it has streamed its response. */
  protected abstract call(call: ApiCall): Promise<unknown>;

  /** Runs a call that uses the store, if the rights suffice. */
  protected async admit(
    { request, rights }: ApiCall,
    needs: 'read' | 'write',
    run: () => Promise<unknown>,
  ): Promise<unknown> {
    if (needs === 'write') {
      checkWrite(rights);
      return run();
    }
    const { clock } = this.#options;
    const endMs = clock.monotonicMs() + readWaitMsMax;
    while (this.#reads >= readsAtOnceMax) {
      if (clock.monotonicMs() >= endMs || request.signal.aborted)
        throw new QuorateError('too-many-requests', 'earlier reads still wait for the store');
      await sleep(clock, readRetryMs);
    }
    this.#reads++;
    try {
      return await run();
    } finally {
      this.#reads--;
    }
  }

  close(): void {
    this.#isClosed = true;
  }

  /** An open page would keep its connection alive, and so keep the application's server from closing. */
  #headersFor({ request }: HttpExchange): HttpHeaders {
    return this.#isClosed && request.version === 1 ? { connection: 'close' } : {};
  }

  /** Handles one HTTP request. Never throws. */
  handle(exchange: HttpExchange): void {
    const request = new PageRequest(exchange);
    this.#respond(request).catch((error: unknown) =>
      respondError(request, error, this.#headersFor(exchange)),
    );
  }

  async #respond(request: PageRequest): Promise<void> {
    const { exchange } = request;
    const rejection = rejectionOf(exchange.request, this.#options.hostNames);
    if (rejection !== undefined) return respondPlain(exchange, 403, rejection);
    const rights = await this.#options.authorize(exchange);
    if (rights !== 'read' && rights !== 'write') {
      return respondPlain(
        exchange,
        403,
        'you do not have access to this console',
        this.#headersFor(exchange),
      );
    }
    const { method, path: target } = exchange.request;
    const path = target.replace(/\?.*$/s, '');
    const call = /\/api\/([a-z-]+)$/.exec(path)?.[1];
    if (call !== undefined && method === 'POST') return this.#readCall(request, call, rights);
    if (method !== 'GET' && method !== 'HEAD') return respondPlain(exchange, 405, 'use GET');
    return this.#page(exchange, path);
  }

  async #page(exchange: HttpExchange, path: string): Promise<void> {
    const requested = path.slice(path.lastIndexOf('/') + 1);
    const name = pages.get(requested) ?? requested;
    const files = await this.#options.readPage();
    const file = files.get(name);
    if (file === undefined && !name.includes('.')) {
      // Assets use relative URLs, so the console's URL must end in a slash.
      const headers = { location: `${name}/` };
      return respondText(exchange, 307, { text: '', type: 'text/plain', headers });
    }
    if (file === undefined) return respondPlain(exchange, 404, '404 page not found');
    const headers = name.endsWith('.html')
      ? { 'content-security-policy': policyOf(file), 'cross-origin-opener-policy': 'same-origin' }
      : // Asset names contain a content hash.
        { 'cache-control': 'private, max-age=31536000, immutable' };
    respondText(exchange, 200, { ...file, headers });
  }

  async #readCall(request: PageRequest, name: string, granted: Rights): Promise<void> {
    const { exchange } = request;
    // A client can send its body slowly and lose its rights meanwhile, so authorize it again.
    const isComplete = request.hasBody;
    const fields = Fields.read(await request.body);
    const rights = isComplete ? granted : await this.reauthorize(exchange);
    const result = await this.call({ request, name, fields, rights });
    if (!request.streaming) respondJson(exchange, 200, result, this.#headersFor(exchange));
  }

  /** @throws QuorateError `access-denied` if the request has lost its rights since it began */
  protected async reauthorize(exchange: HttpExchange): Promise<Rights> {
    const rights = await this.#options.authorize(exchange);
    if (rights === 'read' || rights === 'write') return rights;
    throw new QuorateError('access-denied', 'access to this console was revoked');
  }
}

/** Checks the console's access level only. The store checks the user's permissions. */
export function checkWrite(rights: Rights): void {
  if (rights === 'write') return;
  throw new QuorateError('access-denied', 'this console is read-only');
}

/** A page with an inline script declares its own, stricter policy in a meta tag. */
function policyOf({ text }: PageFile): string {
  const own = /http-equiv="Content-Security-Policy" content="([^"]*)"/.exec(text)?.[1];
  return own === undefined ? pagePolicy : `${own}; frame-ancestors 'none'`;
}

function respondPlain(
  exchange: HttpExchange,
  status: number,
  text: string,
  headers: HttpHeaders = {},
): void {
  respondText(exchange, status, { text: `${text}\n`, type: 'text/plain; charset=utf-8', headers });
}

/** HTTP statuses that the web console or a proxy acts on. */
const statuses: Partial<Readonly<Record<ErrorCode, number>>> = {
  'invalid-auth-token': 401,
  'user-name-empty': 401,
  'auth-revision-old': 503,
  'authentication-failed': 403,
  'access-denied': 403,
  'too-many-requests': 429,
  'too-many-attempts': 429,
  'lock-taken': 409,
  'learner-not-ready': 409,
  'not-enough-started-members': 409,
  'unsafe-change': 409,
  'request-too-large': 413,
  'unknown-command': 404,
  'no-leader': 503,
  'server-stopped': 503,
  closing: 503,
};

function respondError(
  { exchange, signal, streaming }: PageRequest,
  error: unknown,
  headers: HttpHeaders,
): void {
  if (signal.aborted) return;
  // The status has been sent. Reset the stream so that a partial response does not look complete.
  if (streaming) return exchange.reset('internal');
  if (error instanceof Conflict)
    return respondJson(exchange, 409, { code: 'conflict', message: error.message }, headers);
  const isCoded = error instanceof QuorateError;
  const code = isCoded ? error.code : 'member-failed';
  const failure: Failure = {
    code,
    message: error instanceof Error ? error.message : String(error),
    ...((!isCoded || error.maybeApplied) && { maybeApplied: true }),
  };
  const status = isCoded ? (statuses[error.code] ?? (error.retryable ? 503 : 400)) : 500;
  respondJson(exchange, status, failure, headers);
}
