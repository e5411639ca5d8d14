/**
 * Adapts the requests and responses of an application's `node:http`, Express or Fastify server to
 * exchanges.
 */
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import { QuorateError } from '../../base/errors.ts';
import { type HttpExchange, httpLimitDefaults } from '../../ports/http.ts';
import { http } from '../node-modules.ts';
import { peerOf } from './node-http-peer.ts';
import { Http1Exchange } from './node-http1.ts';

/** What frameworks add to a request. */
interface FrameworkRequest extends IncomingMessage {
  /** As it was before a router took the path at which it is mounted off. */
  readonly originalUrl?: string;
  /** What a parser has made of the body, which cannot be read again then. */
  readonly body?: unknown;
}

/**
 * @throws TypeError for what is no request with its response
 * @throws QuorateError `invalid-config` where the body was read before, and nobody kept it
 */
export function mountedExchange(request: unknown, response: unknown): HttpExchange {
  const isHttp = request instanceof http.IncomingMessage && response instanceof http.ServerResponse;
  if (!isHttp) throw new TypeError('expected a node:http request and response');
  const given = request as FrameworkRequest;
  return new Http1Exchange(withBody(given), response, {
    ...peerOf(given.socket),
    path: given.originalUrl ?? given.url ?? '/',
    limits: httpLimitDefaults,
  });
}

/** The request itself, or one like it whose body can be read once more. */
function withBody(given: FrameworkRequest): IncomingMessage {
  const { method, headers, socket, url, body } = given;
  if (!given.readableEnded || method !== 'POST') return given;
  if (body === undefined) {
    const text = 'the request body was already consumed: mount the console before any body parser';
    throw new QuorateError('invalid-config', text);
  }
  const again = Readable.from([Buffer.from(JSON.stringify(body))]);
  return Object.assign(again, { method, headers, socket, url }) as IncomingMessage;
}
