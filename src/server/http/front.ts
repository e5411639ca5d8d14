/**
 * Host and origin checks. Non-browser clients may use any host name, because Compose and DNS give
 * the server names that it does not know.
 *
 * Browser requests are rejected unless their origin is allowed. To prevent DNS rebinding, a
 * same-origin request is trusted only if its host is this machine, an IP address or a configured
 * name, and `/ui/` is served only under such hosts. No response grants access to other origins, and
 * there are no cookies.
 */

import { hostOf } from '../../console/guards.ts';
import { isLoopback } from '../../etcd/urls.ts';
import type { HttpExchange, HttpHeaders } from '../../ports/http.ts';

/** Host and origin restrictions for HTTP requests. */
export interface FrontRules {
  /** Host names that browsers may use, besides loopback and IP addresses; `*` allows all. */
  readonly hostNames: readonly string[];
  /** The allowed CORS origins; `*` allows all. */
  readonly origins: readonly string[];
}

/** The reason to reject a request, or undefined if it is allowed. */
export function refusalOf({ request }: HttpExchange, rules: FrontRules): string | undefined {
  const { headers, authority, path } = request;
  const origin = single(headers.origin);
  if (origin !== undefined && !isKnownOrigin(origin, authority, rules)) {
    return `cross-origin requests from ${origin} are not allowed`;
  }
  if (origin === undefined && single(headers['sec-fetch-site']) === 'cross-site') {
    return 'cross-site requests are not allowed';
  }
  const isForPages = origin !== undefined || /^\/ui(?:[/?]|$)/.test(path);
  if (isForPages && !speaksGrpc(request) && !isKnownAuthority(authority, rules)) {
    return `the host name "${authority}" is not allowed for this server`;
  }
  return undefined;
}

/** gRPC clients may send any host name, and a web page cannot impersonate one. */
function speaksGrpc({ version, headers }: HttpExchange['request']): boolean {
  return (
    version === 2 && (single(headers['content-type'])?.startsWith('application/grpc') ?? false)
  );
}

function isKnownOrigin(origin: string, authority: string, rules: FrontRules): boolean {
  if (rules.origins.includes('*') || rules.origins.includes(origin)) return true;
  // Otherwise, check for a same-origin request.
  const match = /^https?:\/\/(.+)$/.exec(origin);
  return match !== null && match[1] === authority && isKnownAuthority(authority, rules);
}

function isKnownAuthority(authority: string, { hostNames }: FrontRules): boolean {
  const host = hostOf(authority);
  if (host === undefined) return false;
  return isLoopback(host) || isAddress(host) || hostNames.includes('*') || hostNames.includes(host);
}

function isAddress(host: string): boolean {
  return /^\d{1,3}(\.\d{1,3}){3}$/.test(host) || /^[0-9a-f:.]*:[0-9a-f:.]*(%\w+)?$/i.test(host);
}

function single(value: HttpHeaders[string]): string | undefined {
  return typeof value === 'string' ? value : value?.join(', ');
}

/** Headers of every non-gRPC response. */
export const answerHeaders = {
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
} as const;

const encoder = new TextEncoder();

/** The most bytes of an unused body to drain, so that the client can read the response. */
const unwantedBytesMax = 65_536;

/**
 * Discards the request body, and responds once the request is complete and thus known to be valid.
 */
export function respondAfterBody(exchange: HttpExchange, answer: () => void): void {
  let bytes = 0;
  let answered = false;
  const once = (): void => {
    if (!answered) answer();
    answered = true;
  };
  exchange.subscribe({
    received(part) {
      bytes += part.length;
      if (bytes > unwantedBytesMax) once();
    },
    ended: once,
    closed() {
      answered = true;
    },
  });
}

/** Sends a text response. */
export function answerText(
  exchange: HttpExchange,
  status: number,
  answer: { readonly text: string; readonly type?: string; readonly headers?: HttpHeaders },
): void {
  const { text, type = 'text/plain; charset=utf-8', headers = {} } = answer;
  const body = encoder.encode(text);
  exchange.respond(status, {
    ...answerHeaders,
    'content-type': type,
    ...(status === 204 ? {} : { 'content-length': String(body.length) }),
    ...headers,
  });
  if (body.length > 0 && exchange.request.method !== 'HEAD') exchange.write(body);
  exchange.end();
}
